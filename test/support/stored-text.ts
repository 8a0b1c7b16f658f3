/** Searches files for a text, also where a journal or the log of a cluster has stored it compressed. */
import { readdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { brotliDecompressSync, constants } from 'node:zlib'
import Database from 'better-sqlite3'
import { COMPRESSED_HEAD_BYTES, COMPRESSED_MARKER, decompressed } from '#journal/segment/compression.ts'

const PAGE_BYTES = 8192
const COMPRESSED_VALUES = `SELECT bytes FROM segment_entries UNION ALL SELECT record FROM actor
  UNION ALL SELECT entries FROM new_segment UNION ALL SELECT records FROM new_segment`

/** The files below a directory that contain the text. */
export function filesWith(directory: string, text: string): string[] {
  try {
    return readdirSync(directory, { recursive: true, withFileTypes: true })
      .filter(entry => entry.isFile())
      .map(entry => join(entry.parentPath, entry.name))
      .filter(file => contains(file, text))
  } catch (error) {
    // A running program has removed a file meanwhile.
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT' || readdirSync(directory).length === 0) throw error
    return filesWith(directory, text)
  }
}

/**
 * Like `filesWith`, but leaves out the index that NATS keeps for each stream. That index has subjects, and so the keys
 * of actors, until the server next writes it, which takes up to about two minutes. It has no message's body.
 */
export function filesExceptIndexesWith(directory: string, text: string): string[] {
  return filesWith(directory, text).filter(file => !/msgs.index\.db(\.tmp)?$/.test(file))
}

function contains(file: string, text: string): boolean {
  const bytes = readFileSync(file)
  if (bytes.includes(text)) return true
  // In a block file of NATS a message lies in one piece.
  const span = file.endsWith('.blk') ? bytes.length : PAGE_BYTES
  // Finds streams in deleted rows, free pages and the write-ahead log too, as far as they lie in one page.
  for (let at = bytes.indexOf(COMPRESSED_MARKER); at !== -1; at = bytes.indexOf(COMPRESSED_MARKER, at + 1))
    if (beginningOf(bytes.subarray(at + COMPRESSED_HEAD_BYTES, at + span)).includes(text)) return true
  return basename(file) === 'journal.db' && valuesIn(bytes).some(value => decompressed(value)?.includes(text))
}

/** Decompresses the longest part of a stream that is valid. */
function beginningOf(stream: Buffer): Buffer {
  let found = Buffer.alloc(0)
  for (let [valid, invalid, length] = [0, stream.length + 1, stream.length]; length > valid;) {
    try {
      const finishFlush = constants.BROTLI_OPERATION_FLUSH
      found = brotliDecompressSync(stream.subarray(0, length), { finishFlush })
      valid = length
    } catch {
      invalid = length
    }
    length = Math.floor((valid + invalid) / 2)
  }
  return found
}

/** Reads the rows from a copy in memory, so that a running program is not disturbed. */
function valuesIn(file: Buffer): Buffer[] {
  if (!file.includes(COMPRESSED_MARKER)) return []
  // The header's two bytes that ask for a write-ahead log.
  const db = new Database(file.fill(1, 18, 20))
  try {
    return db.prepare(COMPRESSED_VALUES).pluck().all() as Buffer[]
  } catch (error) {
    // Without its log, the file of a running or killed program may be incomplete.
    if (/malformed|no such table/.test(String(error))) return []
    throw error
  } finally {
    db.close()
  }
}
