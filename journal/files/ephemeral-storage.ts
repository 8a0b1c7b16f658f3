/** Tells whether a directory will vanish with its container or its machine. */
import { existsSync, statfsSync } from 'node:fs'
import { dirname, resolve } from 'node:path'

/** Where such a directory is, in words that fit after "is in". */
type EphemeralStorage = 'memory' | "a container's own layer"

/** The keys are the numbers by which Linux identifies file systems. */
const EPHEMERAL_FILE_SYSTEMS = new Map<number, EphemeralStorage>([
  [0x01021994, 'memory'], // tmpfs
  [0x858458f6, 'memory'], // ramfs
  [0x794c7630, "a container's own layer"], // overlayfs
  [0x61756673, "a container's own layer"], // aufs
])

/**
 * Returns the storage that the directory will vanish with, or undefined if nothing shows that it will. The directory
 * need not exist yet. A disk that the platform discards, such as an `emptyDir` of Kubernetes, looks like any other.
 */
export function ephemeralStorageOf(directory: string): EphemeralStorage | undefined {
  let existing = resolve(directory)
  while (!existsSync(existing) && existing !== dirname(existing)) existing = dirname(existing)
  try {
    return EPHEMERAL_FILE_SYSTEMS.get(statfsSync(existing).type)
  } catch {
    // Whoever opens the directory reports why it cannot be reached.
    return undefined
  }
}
