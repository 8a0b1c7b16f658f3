/** Flushes and frees large files in steps. Either, done at once, would stall the syncs of commits for as long as it takes. */
import { close, closeSync, constants, fstatSync, ftruncate, openSync, readSync, writeSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'

const FLUSH_BYTES = 1024 * 1024
const RELEASE_BYTES = 4 * 1024 * 1024
const RELEASE_EVERY_MS = 10

/**
 * Moves a file from the page cache to the disk, which it occupies for at most half of the time. Node cannot sync a
 * range of a file, so each range is written again synchronously. Stops if the file is deleted.
 */
export async function flushInSteps(path: string): Promise<void> {
  const file = openSync(path, constants.O_RDWR | constants.O_DSYNC)
  const bytes = Buffer.allocUnsafe(FLUSH_BYTES)
  try {
    for (let at = 0; fstatSync(file).nlink > 0; at += FLUSH_BYTES) {
      const began = performance.now()
      const length = readSync(file, bytes, 0, FLUSH_BYTES, at)
      if (length === 0) return
      writeSync(file, bytes, 0, length, at)
      await delay(performance.now() - began)
    }
  } finally {
    closeSync(file)
  }
}

/** Closes a file. If it is deleted, frees it in steps first. */
export async function releaseFile(file: number, isUrgent: () => boolean): Promise<void> {
  try {
    const { size, nlink } = fstatSync(file)
    for (let left = size - RELEASE_BYTES; nlink === 0 && left > 0 && !isUrgent(); left -= RELEASE_BYTES) {
      await promisify(ftruncate)(file, left)
      await delay(RELEASE_EVERY_MS)
    }
  } catch {
    // The close frees the rest.
  }
  await promisify(close)(file)
}
