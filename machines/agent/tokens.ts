/** Estimates how many tokens messages cost. Files count by what providers charge for them, not by the length of their base64. */
import { inflateSync } from 'node:zlib'
import type { ModelMessage } from 'ai'
import { INLINE_BYTES_MAX } from './files.ts'

export interface Cost {
  /** Of everything but files. */
  readonly textBytes: number
  readonly fileBytes: number
  readonly tokens: number
}

/** Roughly, for English and for JSON. */
export const BYTES_PER_TOKEN = 4
/** An image, or a page of a PDF. */
const IMAGE_TOKENS = 1_500
/** For audio, video and unknown types. */
const MEDIA_BYTES_PER_TOKEN = 1_000
/** For a PDF whose pages cannot be counted, such as an encrypted one. A guess that is too low is corrected by the provider's refusal. */
const GUESSED_PAGES = 5
const INFLATED_BYTES_MAX = 16 * 1024 * 1024

const FILE_TYPES = new Set([
  'file',
  'reasoning-file',
  'image',
  'file-data',
  'image-data',
  'file-url',
  'image-url',
])

export function costOf(messages: readonly ModelMessage[]): Cost {
  let [textBytes, fileBytes, fileTokens] = [0, 0, 0]
  const addText = (value: unknown, replacer?: (key: string, value: unknown) => unknown) => {
    textBytes += Buffer.byteLength(JSON.stringify(value, replacer))
  }
  const addFile = (mediaType: string, data: Data | undefined) => {
    fileBytes += byteLengthOf(data)
    fileTokens += tokensOfFile(mediaType, data)
  }
  /** A provider's own tools return files, such as generated images, as base64 in their JSON. Signatures can be as long. */
  const withoutBase64 = (key: string, value: unknown) => {
    if (key === 'text') return value
    if (typeof value !== 'string' || value.length <= INLINE_BYTES_MAX || /[^\w+/=]/.test(value)) return value
    // 'JVBER' is how the base64 of '%PDF' begins. Any other file is counted as an image.
    addFile(value.startsWith('JVBER') ? 'application/pdf' : 'image', value)
    return ''
  }
  const add = (part: { readonly type: string }, role: string) => {
    const { output, data, image, url, mediaType = 'image' } = part as Fields
    if (FILE_TYPES.has(part.type)) addFile(mediaType, dataOf(data ?? image ?? url))
    else if (output?.type === 'content') for (const item of output.value) add(item, role)
    else addText(part, role === 'assistant' ? withoutBase64 : undefined)
  }
  for (const { role, content } of messages) {
    if (typeof content === 'string') addText(content)
    else for (const part of content) add(part, role)
  }
  return { textBytes, fileBytes, tokens: textBytes / BYTES_PER_TOKEN + fileTokens }
}

interface Fields {
  readonly output?: { readonly type: string; readonly value: readonly { readonly type: string }[] }
  readonly data?: unknown
  readonly image?: unknown
  readonly url?: unknown
  readonly mediaType?: string
}

/** Bytes, or their base64. */
type Data = Uint8Array | string

/** Undefined for a file that is given by a link or a provider's reference. */
function dataOf(value: unknown): Data | undefined {
  if (value instanceof Uint8Array) return value
  if (value instanceof ArrayBuffer) return new Uint8Array(value)
  if (value instanceof URL) return dataOf(value.href)
  if (typeof value === 'string') {
    if (value.startsWith('data:')) return value.slice(value.indexOf(',') + 1)
    // A string that begins with a scheme such as `https:` is a link. Any other string is base64.
    return /^[a-z][\w+.-]{0,30}:/i.test(value) ? undefined : value
  }
  // The SDK may wrap the content in an object, such as `{ type: 'data', data }`.
  const { data, url, text } = Object(value)
  if (typeof text === 'string') return Buffer.from(text)
  return (data ?? url) === undefined ? undefined : dataOf(data ?? url)
}

function byteLengthOf(data: Data | undefined): number {
  return typeof data === 'string' ? data.length * 0.75 : (data?.length ?? 0)
}

function tokensOfFile(mediaType: string, data: Data | undefined): number {
  if (data === undefined || mediaType.startsWith('image')) return IMAGE_TOKENS
  if (mediaType === 'application/pdf') {
    const bytes = typeof data === 'string' ? Buffer.from(data, 'base64') : Buffer.from(data)
    return IMAGE_TOKENS * (pagesOf(bytes) || GUESSED_PAGES)
  }
  const isText = /^text|json|xml$/.test(mediaType)
  return byteLengthOf(data) / (isText ? BYTES_PER_TOKEN : MEDIA_BYTES_PER_TOKEN)
}

/** Counts the page objects, also those in compressed object streams. */
function pagesOf(pdf: Buffer): number {
  const count = (bytes: Buffer) => bytes.toString('latin1').match(/\/Type\s*\/Page\b/g)?.length ?? 0
  let pages = count(pdf)
  let left = INFLATED_BYTES_MAX
  // `/ObjStm` marks an object stream, whose compressed data begins on the line after the next keyword `stream`.
  for (let at = pdf.indexOf('/ObjStm'); at !== -1 && left > 0; at = pdf.indexOf('/ObjStm', at)) {
    const keyword = pdf.indexOf('stream', at)
    if (keyword === -1) break
    at = pdf.indexOf('\n', keyword) + 1 || pdf.length
    try {
      const objects = inflateSync(pdf.subarray(at), { maxOutputLength: left })
      // The fixed charge also limits the number of streams, however small they are.
      left -= objects.length + 1_000
      pages += count(objects)
    } catch {
      // Encrypted, damaged or too large.
      break
    }
  }
  return pages
}
