/** Explains a directory that cannot be written because it belongs to root, as the new volume of a container does. */
import { existsSync, statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'

/**
 * Returns the remedy if the directory, or its nearest parent that exists, belongs to root and this process is not root.
 */
export function adviceOnRootsDirectory(directory: string): string | undefined {
  // Windows has no user ids.
  const user = process.getuid?.() ?? 0
  if (user === 0) return undefined
  let existing = resolve(directory)
  while (!existsSync(existing)) existing = dirname(existing)
  const { uid, mode } = statSync(existing)
  const mayAllWrite = (mode & 0o002) !== 0
  if (uid !== 0 || mayAllWrite) return undefined
  return `${existing} belongs to root, but this process runs as user ${user}. If that is a volume, give it to this user with 'chown', or in Kubernetes with 'securityContext.fsGroup'. Otherwise choose another directory`
}
