/** Reads the body of a request, up to a limit, according to its `Content-Type`. */
import type { IncomingMessage } from 'node:http'
import { decode, toErrorValue } from '../../../actors/codec.js'
import type { Limits } from '../../../actors/limits.js'
import { MSGPACK } from './places.js'
import { badRequest, HttpRefusal } from './refusal.js'

/** Up to that many times the limit is read and dropped, so that the sender gets to read the error. */
const PATIENCE = 8

/**
 * Undefined when there is no body.
 * @throws HttpRefusal 400, 413, 415
 */
export async function bodyOf(request: IncomingMessage, limits: Limits): Promise<unknown> {
  const bytes = await contentOf(request, limits)
  if (!(bytes instanceof Uint8Array)) return bytes
  if (bytes.length === 0) return undefined
  const type = mediaType(request.headers['content-type'])
  try {
    if (type === MSGPACK) return decode(bytes)
    if (isJson(type)) return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes))
  } catch (error) {
    throw badRequest('body', `what '${type}' says it is`, toErrorValue(error).message)
  }
  const expected = ['application/json', MSGPACK]
  throw new HttpRefusal(
    415,
    `expected a body of content-type ${expected.join(' or ')}, found ${type === '' ? 'none' : `'${type}'`}`,
    { expected, found: type },
  )
}

/**
 * The body of a request whose verb takes none, so that the names in it can be checked: `child` in it would otherwise be lost.
 * It is read as MessagePack, JSON or a form, and is undefined if it is none of these.
 * @throws HttpRefusal 413
 */
export async function unexpectedBodyOf(request: IncomingMessage, limits: Limits): Promise<unknown> {
  const { method, headers } = request
  if (method !== 'POST' && !(Number(headers['content-length']) > 0)) return undefined
  const content = await contentOf(request, limits)
  if (!(content instanceof Uint8Array) && typeof content !== 'string') return content
  if (content.length === 0) return undefined
  const bytes = Buffer.from(content)
  const type = mediaType(headers['content-type'])
  try {
    return type === MSGPACK ? decode(bytes) : JSON.parse(bytes.toString())
  } catch {
    return isReadable(type) ? undefined : Object.fromEntries(new URLSearchParams(bytes.toString()))
  }
}

/** The bytes, or what a framework has parsed them to already. */
function contentOf(request: IncomingMessage, limits: Limits): unknown {
  const { body } = request as { body?: unknown }
  const isRead = body instanceof Uint8Array || (body !== undefined && request.readableEnded)
  return isRead ? body : bytesOf(request, limits.requestBytesMax)
}

async function bytesOf(request: IncomingMessage, bytesMax: number): Promise<Uint8Array> {
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of request as AsyncIterable<Uint8Array>) {
    bytes += chunk.length
    if (bytes > bytesMax * PATIENCE) break
    if (bytes <= bytesMax) chunks.push(chunk)
  }
  if (bytes > bytesMax)
    throw new HttpRefusal(
      413,
      `the body has ${bytes > bytesMax * PATIENCE ? `more than ${bytes - 1}` : bytes} bytes, at most ${bytesMax} are allowed`,
      { bytesMax },
      { connection: 'close' },
    )
  return Buffer.concat(chunks)
}

export function mediaType(header: string | undefined): string {
  return (header ?? '').split(';', 1)[0]!.trim().toLowerCase()
}

/** Whether a body may have that media type. */
export function isReadable(type: string): boolean {
  return type === MSGPACK || isJson(type)
}

function isJson(type: string): boolean {
  return type === 'application/json' || type.endsWith('+json')
}
