/**
 * Encodes large values as references. The bytes of a `Blob` or `File` are stored apart, under their SHA-256, and only a
 * reference with hash, size and type is encoded. That reference is decoded as a `StoredBlob`, which reads its bytes on
 * demand from any runtime, client or worker of this process that has them.
 *
 * Hashing is asynchronous, so a blob that is not stored yet cannot be encoded. `withBlobs` carries it to where it is
 * stored.
 */

import { createHash } from 'node:crypto'
import { BlobNotFoundError, UnavailableError } from '../errors/errors.ts'
import { limits } from '../limits/limits.ts'
import { asBuffer } from '../util/as-buffer.ts'
import { required } from '../util/invariant.ts'
import { isLazy, lazyBlob, range } from './lazy-blob.ts'

/** Where stored blobs are read. */
export interface BlobSource {
  /** Undefined if the blob is not stored. */
  size(hash: string): Promise<number | undefined>
  /** @throws BlobNotFoundError */
  read(hash: string): AsyncIterable<Uint8Array>
}

/** The encoded form of a blob. Only a `File` has `name` and `lastModified`. */
type BlobParts = readonly [hash: string, size: number, type: string, name?: string, lastModified?: number]

const HASH_CHARS = 64
const HASH = /^[0-9a-f]{64}$/

export function isBlobHash(value: unknown): value is string {
  return typeof value === 'string' && HASH.test(value)
}

interface Registry {
  readonly sources: Set<BlobSource>
  /** For each blob that is stored: its hash, and the native blob whose memory it shares. */
  readonly stored: WeakMap<Blob, { readonly hash: string; readonly content?: Blob }>
  areUsed: boolean
}

/** Global, because the command line and a program may each load a copy of Perdure. */
const REGISTRY = Symbol.for('perdure.blobs')
const registry: Registry = Reflect.get(globalThis, REGISTRY) ?? {
  sources: new Set(),
  stored: new WeakMap(),
  areUsed: false,
}
Reflect.defineProperty(globalThis, REGISTRY, { value: registry })
const { sources, stored } = registry

/** Lets stored blobs read from a source, until the returned function is called. */
export function addBlobSource(source: BlobSource): () => void {
  sources.add(source)
  return () => void sources.delete(source)
}

/** Finds a source that has the blob. Equal hashes mean equal bytes, so any such source will do. */
async function sourceOf(hash: string): Promise<BlobSource> {
  const all = [...sources]
  // A single source is not asked first. If it lacks the blob, its `read` throws.
  if (all.length === 1) return all[0]!
  if (all.length === 0)
    throw new UnavailableError(
      `cannot read blob ${hash}: read it before its runtime or client is closed`,
      undefined,
      false,
    )
  const has = async (source: BlobSource) => {
    if ((await source.size(hash)) === undefined) throw new BlobNotFoundError(hash)
    return source
  }
  return Promise.any(all.map(has)).catch(({ errors }: AggregateError) => {
    // No source has confirmed the blob. A source that has failed may still have it, so its error is preferred to "not
    // found". The error of a source that was closed meanwhile is the last choice.
    const ofOpenSources = errors.filter((_, at) => sources.has(all[at]!))
    throw ofOpenSources.find(error => !(error instanceof BlobNotFoundError)) ?? ofOpenSources[0] ?? errors[0]
  })
}

/** Reads a blob from any source. If that source is closed during the read, another one supplies the rest. */
async function* readFromAny(hash: string): AsyncGenerator<Uint8Array> {
  let interruption: unknown
  for (let delivered = 0; ;) {
    let source: BlobSource | undefined
    try {
      source = await sourceOf(hash)
      for await (const chunk of range(source.read(hash), delivered, Infinity)) {
        delivered += chunk.length
        yield chunk
      }
      return
    } catch (error) {
      if (source !== undefined && !sources.has(source)) interruption = error
      // If only the closed source had the blob, the others report it as not found. The blob was not deleted, so the
      // caller gets the error of the interrupted read instead.
      else throw error instanceof BlobNotFoundError ? (interruption ?? error) : error
    }
  }
}

/** The bytes of a stored blob, verified against its hash at the end. */
export async function* readBlob(hash: string, source?: BlobSource): AsyncGenerator<Uint8Array> {
  const found = createHash('sha256')
  for await (const chunk of source?.read(hash) ?? readFromAny(hash)) {
    found.update(chunk)
    if (chunk.length > 0) yield chunk
  }
  if (found.digest('hex') !== hash)
    throw new UnavailableError(`blob ${hash} is damaged: its bytes do not match its hash`, undefined, false)
}

/** The bytes of a blob in chunks of `bytes`; those of a stored one in the chunks of its source. */
export async function* chunksOf(blob: Blob, bytes: number): AsyncGenerator<Uint8Array> {
  if (isLazy(blob)) return yield* blob.stream()
  for (let at = 0; at < blob.size; at += bytes)
    yield new Uint8Array(await blob.slice(at, at + bytes).arrayBuffer())
}

/** Returns the hash under which a blob is stored, or undefined if the blob did not come from a store. */
export function storedHashOf(blob: Blob): string | undefined {
  return stored.get(blob)?.hash
}

function partsOf(blob: Blob, hash: string): BlobParts {
  const { size, type } = blob
  return blob instanceof File ? [hash, size, type, blob.name, blob.lastModified] : [hash, size, type]
}

function blobOf([hash, size, type, name, lastModified]: BlobParts): Blob {
  const file = name === undefined ? undefined : { name, lastModified }
  const blob = lazyBlob({ size, type, ...file, hash }, () => readBlob(hash))
  stored.set(blob, { hash })
  return blob
}

/** The `StoredBlob` for a blob whose bytes were stored under a hash. */
export function asStored(blob: Blob, hash: string): Blob {
  return blobOf(partsOf(blob, hash))
}

/** A native blob for a stored one, with its bytes. It is encoded as the same reference. */
export function asLoaded(blob: Blob, content: Blob): Blob {
  const { type } = blob
  const loaded =
    blob instanceof File
      ? new File([content], blob.name, { type, lastModified: blob.lastModified })
      : new Blob([content], { type })
  stored.set(loaded, { hash: required(storedHashOf(blob), 'a blob that is loaded is stored'), content })
  return loaded
}

/**
 * The blobs that the running `withBlobs` has met. Each is encoded with its index in `blobs` in place of its hash. The
 * index is padded to the length of a hash, as in `???…?0`.
 */
let carried: { readonly blobs: Blob[]; readonly replace: (blob: Blob) => Blob } | undefined
const PLACEHOLDER = '?'.repeat(HASH_CHARS)

/** False until this process has encoded or decoded a blob. Until then no value needs to be searched for them. */
export const blobUse: { readonly areUsed: boolean } = registry

/**
 * Runs a function that encodes, decodes or copies. Each blob, stored or not, passes through as it is, or as `replace` returns it. The encoded
 * bytes have their final size, but are valid only within the call.
 */
export function withBlobs<Result>(
  work: () => Result,
  replace = (blob: Blob) => blob,
): { readonly result: Result; readonly blobs: readonly Blob[] } {
  const outer = carried
  const blobs: Blob[] = []
  carried = { blobs, replace }
  try {
    return { result: work(), blobs }
  } finally {
    carried = outer
  }
}

export const UNSTORED_BLOB = 'a new Blob (only one that is sent, or returned by an activity, is stored)'

/**
 * Returns the parts by which a blob is encoded. Outside `withBlobs`, it returns undefined for a blob that is not
 * stored.
 */
export function dismantleBlob(blob: Blob): BlobParts | undefined {
  registry.areUsed = true
  if (carried !== undefined)
    return partsOf(blob, String(carried.blobs.push(blob) - 1).padStart(HASH_CHARS, PLACEHOLDER))
  const hash = storedHashOf(blob)
  return hash === undefined ? undefined : partsOf(blob, hash)
}

/** Restores a blob from its encoded parts. @throws Error for an invalid reference, which may come from outside. */
export function assembleBlob(parts: unknown): Blob {
  registry.areUsed = true
  const [hash, size, type, name, lastModified] = parts as unknown[]
  if (carried !== undefined && String(hash).startsWith('?'))
    return carried.replace(carried.blobs[Number(String(hash).replaceAll('?', ''))]!)
  const isFile = typeof name === 'string' && typeof lastModified === 'number'
  const isSize = Number.isSafeInteger(size) && (size as number) >= 0
  if (!isBlobHash(hash) || !isSize || typeof type !== 'string' || !(isFile || name === undefined))
    throw new Error('an invalid reference to a blob: expected its SHA-256 in hex, its size and its type')
  return blobOf(parts as BlobParts)
}

/** A reference as JSON. */
export function blobJson([$blob, size, type, name, lastModified]: readonly unknown[]): object {
  return name === undefined ? { $blob, size, type } : { $blob, size, type, name, lastModified }
}

/** Restores the references in parsed JSON, in place. Objects with the key `$blob` that lack a hash or size stay plain data. */
export function reviveJsonBlobs(value: unknown, depth = 0): unknown {
  if (typeof value !== 'object' || value === null || depth > limits.payloadDepthMax) return value
  const fields = value as Record<string, unknown>
  const { $blob, size, type = '', name, lastModified = 0 } = fields
  if (isBlobHash($blob) && typeof size === 'number')
    return assembleBlob(name === undefined ? [$blob, size, type] : [$blob, size, type, name, lastModified])
  for (const key of Object.keys(fields)) {
    const revived = reviveJsonBlobs(fields[key], depth + 1)
    if (revived !== fields[key]) Object.defineProperty(fields, key, { value: revived })
  }
  return value
}

/** `JSON.parse`, which also restores references. */
export function parseJsonWithBlobs(json: string): unknown {
  return json.includes('"$blob"') ? reviveJsonBlobs(JSON.parse(json)) : JSON.parse(json)
}

/** An encoded reference begins with its kind, followed by the headers of its list and of its hash. */
const MARKER = Buffer.from('\xa4blob', 'latin1')
const HASH_AT = MARKER.length + 3

/**
 * The hashes of the blobs that encoded bytes refer to, also within nested encodings, without decoding them. Bytes that only look like a
 * reference can keep a blob for longer, but never lose one.
 */
export function blobHashesIn(encoded: Uint8Array): string[] {
  const bytes = asBuffer(encoded)
  const hashes = new Set<string>()
  for (let at = bytes.indexOf(MARKER); at !== -1; at = bytes.indexOf(MARKER, at + MARKER.length)) {
    // A reference is encoded as `{ '\0': ['blob', [hash, …]] }`, so its key NUL is two bytes before the marker.
    const hash = bytes[at - 2] === 0 && bytes.toString('latin1', at + HASH_AT, at + HASH_AT + HASH_CHARS)
    if (isBlobHash(hash)) hashes.add(hash)
  }
  return [...hashes]
}
