/**
 * File calls for sockets, which avoid a bug of Node.js (nodejs/node#51142). After a `statSync` of a socket or a pipe, its module
 * loader follows no symbolic link until the next `statSync`. The host then fails to import packages that pnpm has linked.
 * `fstatSync` and `rmSync` have the same effect, but no call with `bigint` does.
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
