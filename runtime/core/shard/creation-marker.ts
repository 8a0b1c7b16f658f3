/**
 * A file that says when the journal of a data directory was created. It is in no backup or replica, so a restored
 * directory does not count as new.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { writePrivateFile } from '#journal/index.ts'

const FILE = 'created-at'

export function writeCreationTime(directory: string, at: number): void {
  writePrivateFile(join(directory, FILE), String(at), { flush: true })
}

export function readCreationTime(directory: string): number | undefined {
  const file = join(directory, FILE)
  return existsSync(file) ? Number(readFileSync(file, 'utf8')) : undefined
}
