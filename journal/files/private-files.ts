/**
 * Creates files and folders that only their owner can read. A data directory may have existed before its first runtime,
 * with a mode that lets other users in. A file that exists keeps its mode, which an operator may have chosen.
 */
import { chownSync, statSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'

export const PRIVATE_FILE = 0o600
export const PRIVATE_FOLDER = 0o700

/** Creates an empty file unless it exists. It never throws: whatever opens the file next reports why that fails. */
export function createPrivateFile(file: string): void {
  try {
    writeFileSync(file, '', { flag: 'wx', mode: PRIVATE_FILE })
    // If a command runs under sudo, the service must still be able to read the file.
    const { uid, gid } = statSync(dirname(file))
    if (statSync(file).uid === 0 && uid !== 0) chownSync(file, uid, gid)
  } catch {
    // The file exists, or cannot be written.
  }
}

export function writePrivateFile(file: string, content: string | Uint8Array, { flush = false } = {}): void {
  createPrivateFile(file)
  writeFileSync(file, content, { flush, mode: PRIVATE_FILE })
}
