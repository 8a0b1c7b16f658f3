/** The description of an image in its stream. It is written after all chunks, so an image with a manifest is complete. */
import type { ImageFacts } from '../../actors/image.js'

export interface ImageManifest extends ImageFacts {
  /** Id of the image: the sequence of the manifest before it, and something unique. */
  readonly id: string
  /** The member that made it, and when, in ms since 1970 by its clock. */
  readonly member: string
  readonly at: number
  readonly chunks: number
  /** Sequence of the manifest before it in the stream; 0: there was none. */
  readonly before: number
}

/** An image that is in the stream. */
export interface StoredImage extends ImageManifest {
  /** Sequence of its manifest. */
  readonly sequence: number
}

/** The id begins with the sequence of the manifest before it, which tells whether chunks without a manifest are left over. */
export function imageId(before: number, unique: string): string {
  return `${before}-${unique}`
}

/** The sequence an id begins with; 0 for an invalid id. */
export function followedBy(id: string): number {
  return Number(/^(\d+)-/.exec(id)?.[1] ?? 0)
}

const NUMBERS = [
  'position',
  'commits',
  'historyFrom',
  'actors',
  'schema',
  'bytes',
  'journalBytes',
  'chunks',
  'before',
  'at',
] as const

/** Undefined for what no member wrote. */
export function readManifest(bytes: Uint8Array, sequence: number): StoredImage | undefined {
  try {
    const manifest = JSON.parse(Buffer.from(bytes).toString()) as ImageManifest
    const { id, member, chain, journalSha256, log } = manifest
    if (!NUMBERS.every(name => Number.isSafeInteger(manifest[name]))) return undefined
    if (![id, member, chain, journalSha256, log.hash].every(one => typeof one === 'string')) return undefined
    if (![log.incarnation, log.sequence].every(Number.isSafeInteger)) return undefined
    return { ...manifest, sequence }
  } catch {
    return undefined
  }
}
