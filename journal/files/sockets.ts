/**
 * File calls for sockets, which avoid a bug of Node.js 20, 22 and early 24 (nodejs/node#51142). After a stat of a socket or a pipe,
 * the module loader follows no symbolic link until the next stat. The host then fails to import packages that pnpm has linked.
 * Every form of `rm` makes such a stat, also for a socket within a directory. A stat with `bigint` is safe.
 */
import { statSync, unlinkSync } from 'node:fs'

export function inodeOfSocket(path: string): bigint | undefined {
  return statSync(path, { bigint: true, throwIfNoEntry: false })?.ino
}

/** Ignores a missing socket. */
export function removeSocket(path: string): void {
  try {
    unlinkSync(path)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
  }
}
