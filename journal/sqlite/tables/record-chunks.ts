/**
 * Stores the large record of an active actor in chunks, so that a step writes only those that it has changed. The content decides where
 * a chunk ends, so an insertion moves no other boundary.
 *
 * The actor's row then holds `CHUNKED_MARKER` and the hashes of the chunks as JSON, with the checksum of the whole
 * record. Triggers delete the chunks that a row no longer names (schema.ts).
 */

import { hash } from 'node:crypto'
import type { Connection } from '../../files/database.ts'
import { CHUNKED_MARKER, chunksNamedIn, isChunkedIn } from './schema.ts'

export const CHUNKED_BYTES_MIN = 64 * 1024
const CHUNK_BYTES_MIN = 4 * 1024
const CHUNK_BYTES_MAX = 32 * 1024
/**
 * Once a chunk has its minimum size, a rolling hash whose top 12 bits are zero marks its end. That happens about once
 * in 4,096 bytes.
 */
const BOUNDARY_SHIFT = 32 - 12
/** The rolling hash depends on that many bytes. */
const WINDOW_BYTES = 32
const HASH_CHARS = 16

export interface ChunkedRecord {
  /** For the column `record`. */
  readonly list: Buffer
  readonly chunks: ReadonlyMap<string, Buffer>
}

export function chunked(record: Buffer): ChunkedRecord {
  const chunks: [string, Buffer][] = []
  for (let at = 0; at < record.length;) {
    const chunk = record.subarray(at, endOfChunk(record, at))
    chunks.push([hash('sha256', chunk, 'base64url').slice(0, HASH_CHARS), chunk])
    at += chunk.length
  }
  const names = JSON.stringify(chunks.map(([name]) => name))
  return { list: Buffer.concat([CHUNKED_MARKER, Buffer.from(names)]), chunks: new Map(chunks) }
}

/**
 * Returns where the chunk that begins at `from` ends: at the first byte whose rolling hash marks a boundary. If uniform
 * content has no boundary, it ends at the byte with the lowest hash.
 */
function endOfChunk(record: Buffer, from: number): number {
  const first = from + CHUNK_BYTES_MIN
  const last = Math.min(record.length, from + CHUNK_BYTES_MAX)
  let [rolling, lowest, lowestAt] = [0, Number.POSITIVE_INFINITY, last]
  for (let at = first - WINDOW_BYTES; at < last; at++) {
    // The multiplier spreads a byte over all 32 bits, and the shift pushes it out again after `WINDOW_BYTES` bytes.
    rolling = ((rolling << 1) + Math.imul(record[at]! + 1, 0x9e3779b1)) | 0
    if (at < first || rolling >>> 0 >= lowest) continue
    if (rolling >>> BOUNDARY_SHIFT === 0) return at
    lowest = rolling >>> 0
    lowestAt = at
  }
  return last === record.length ? last : lowestAt
}

/** Writes the chunks that the table lacks, and repairs a stored chunk whose bytes differ. */
export function writeChunks(db: Connection, actor: number, chunks: ChunkedRecord['chunks']): void {
  const sql = `INSERT INTO record_chunk (actor, hash, bytes) VALUES (?, ?, ?)
    ON CONFLICT DO UPDATE SET bytes = excluded.bytes WHERE bytes <> excluded.bytes`
  for (const [name, bytes] of chunks) db.run(sql, actor, name, bytes)
}

export function isChunked(record: Buffer): boolean {
  return record.length > CHUNKED_MARKER.length && record.readUInt32LE(0) === CHUNKED_MARKER.readUInt32LE(0)
}

/** SQL for the whole record of a row of `actor`. With a chunk missing, it fails its checksum. */
export function wholeRecord(db: Connection, schema = 'main'): string {
  // A read-only connection may have a file of an earlier schema, which has no chunks.
  if (!db.has(`SELECT 1 FROM ${schema}.sqlite_schema WHERE name = 'record_chunk'`)) return 'record'
  return `iif(${isChunkedIn('actor')}, (
    SELECT CAST(coalesce(group_concat(bytes, '' ORDER BY named.key), '') AS BLOB) FROM ${chunksNamedIn('actor')} AS named
    CROSS JOIN ${schema}.record_chunk AS chunk ON chunk.actor = actor.no AND chunk.hash = named.value), record)`
}
