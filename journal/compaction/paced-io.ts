/**
 * Flushes and frees large files in steps. Either, done at once, would stall the syncs of commits for as long as it
 * takes.
 */
import {
  close,
  closeSync,
  constants,
  fdatasync,
  fstatSync,
  ftruncate,
  openSync,
  readSync,
  writeSync,
} from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'

const FLUSH_BYTES = 1024 * 1024
const SYNC_BYTES_MAX = 32 * 1024 * 1024
const POLL_MS = 2
const RELEASE_BYTES = 4 * 1024 * 1024
const RELEASE_EVERY_MS = 10

/** How many bytes of a file are synced, in its only element. Shared between threads. */
export type SyncedBytes = Float64Array

/**
 * Syncs a file again and again while `write` changes it in another thread. Otherwise all changes may reach the disk at
 * once, in the final sync or whenever the kernel decides. If the disk does not keep up with a growing file, the rest is
 * left to `flushInSteps`.
 */
export async function syncWhileWriting(
  file: number,
  write: (synced: SyncedBytes) => Promise<void>,
): Promise<void> {
  const synced = new Float64Array(new SharedArrayBuffer(Float64Array.BYTES_PER_ELEMENT))
  let before = fstatSync(file)
  let isWriting = true
  const follow = async () => {
    while (isWriting) {
      const now = fstatSync(file)
      // The file has grown too much during one sync, so the disk does not keep up.
      if (now.size - before.size > SYNC_BYTES_MAX) return
      const hasChanged = now.size !== before.size || now.mtimeMs !== before.mtimeMs
      // No pause between syncs: the more one covers, the longer a commit waits for the disk.
      await (hasChanged ? promisify(fdatasync)(file) : delay(POLL_MS))
      synced[0] = now.size
      before = now
    }
  }
  const written = write(synced).finally(() => {
    isWriting = false
  })
  // A write error may be reported to only one sync, so a later one that succeeds proves nothing.
  for (const result of await Promise.allSettled([written, follow()]))
    if (result.status === 'rejected') throw result.reason
}

/**
 * Moves the rest of a file from the page cache to the disk, which it occupies for at most half of the time. Node cannot
 * sync a range of a file, so each range is written again synchronously. Stops if the file is deleted.
 */
export async function flushInSteps(path: string, from: number): Promise<void> {
  const file = openSync(path, constants.O_RDWR | constants.O_DSYNC)
  const bytes = Buffer.allocUnsafe(FLUSH_BYTES)
  try {
    // `nlink` is 0 once the file is deleted. Each pause lasts as long as the write before it.
    for (let at = from; fstatSync(file).nlink > 0; at += FLUSH_BYTES) {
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
