/** Calls the verbs of the contract over HTTP. Special values in requests and responses have their JSON form, such as `{ $date }`. */

import type { CallerView } from '#actors/contract/audit.ts'
import { type Api, type Input, type VerbName, verbOf } from '#actors/contract/contract.ts'
import { CONSOLE_JSON, TAGGED_JSON } from '#runtime/api/http/paths.ts'
import { writeRequest } from '#runtime/api/http/write-request.ts'
import { apiUrl } from '../urls.ts'
import { adjustClock } from './clock.ts'
import { token } from './session.ts'

/** Requests are given up after these times, because one on a silently lost connection would never fail. */
const READ_MS_MAX = 30_000
const WRITE_MS_MAX = 60_000

/** Whether Perdure has ever answered a request, which shows that the page has the right URL for the API. */
let hasAnswered = false

/** The verbs that are not streams. */
export type Callable = {
  [Name in VerbName]: ReturnType<Api[Name]> extends Promise<unknown> ? Name : never
}[VerbName]
export type Output<Name extends Callable> = Awaited<ReturnType<Api[Name]>>

interface Failure {
  readonly code: string
  readonly message: string
  readonly retryable?: boolean
  readonly actorId?: string
  readonly details?: Readonly<Record<string, unknown>>
}

export class ApiError extends Error {
  /** The HTTP status; 0 if the server was not reached. */
  readonly status: number
  readonly code: string
  readonly retryable: boolean
  readonly actorId: string | undefined
  readonly details: Failure['details']

  constructor(status: number, { code, message, retryable = false, actorId, details }: Failure) {
    super(message)
    this.status = status
    this.code = code
    this.retryable = retryable
    this.actorId = actorId
    this.details = details
  }
}

/**
 * Sends a verb's request, and resolves with the unread response.
 * @throws ApiError if the server is not reached
 */
export async function send(name: VerbName, input: object, signal?: AbortSignal): Promise<Response> {
  const { method, target, body } = writeRequest(name, input as Record<string, unknown>)
  // `writeRequest` asks for the events of a stream in MessagePack, which the page does not read.
  return request(target.replace('encoding=msgpack', 'encoding=json'), {
    method,
    signal,
    body: JSON.stringify(body),
  })
}

/** Sends every request of the page, with the user's token. @throws ApiError if the server is not reached */
function request(
  target: string,
  { method = 'GET', signal, body }: RequestInit = {},
  secret = token.peek(),
): Promise<Response> {
  const sentAt = Date.now()
  // A body that may have tags, such as `{"$date":…}`, needs its own media type, or they would be read as plain data.
  const type = String(body).includes('"$') ? TAGGED_JSON : 'application/json'
  return fetch(apiUrl(target), {
    method,
    signal,
    headers: {
      accept: CONSOLE_JSON,
      ...(method !== 'GET' && { 'content-type': type }),
      ...(secret !== undefined && { authorization: `Bearer ${secret}` }),
    },
    body,
  }).then(response => {
    if (response.ok) adjustClock(response, sentAt)
    return response
  }, unreachable)
}

function unreachable(): never {
  throw new ApiError(0, { code: 'Unavailable', message: 'The server cannot be reached.', retryable: true })
}

/**
 * Sends a request, and reads its whole response. A body that is not JSON gives an empty object.
 * @throws ApiError if the response does not arrive in time
 */
async function received(
  ask: (signal: AbortSignal) => Promise<Response>,
  msMax: number | undefined,
  signal?: AbortSignal,
) {
  signal?.throwIfAborted()
  const own = new AbortController()
  const abort = () => own.abort()
  const timer = msMax === undefined ? undefined : setTimeout(abort, msMax)
  signal?.addEventListener('abort', abort)
  try {
    const response = await ask(own.signal)
    const body = await response.json().catch(error => (error instanceof SyntaxError ? {} : unreachable()))
    // Only the responses of the API have `ok`.
    if (typeof body?.ok === 'boolean') hasAnswered = true
    return { response, body: Object(body) }
  } catch (error) {
    signal?.throwIfAborted()
    throw error
  } finally {
    clearTimeout(timer)
    signal?.removeEventListener('abort', abort)
  }
}

/** Whether the same request may succeed later. If it was a command, it may have been applied. */
export function isTemporary(error: unknown): boolean {
  return error instanceof ApiError && (error.retryable || error.status >= 500)
}

/**
 * Calls a verb, and resolves with its result.
 * @throws ApiError
 */
export async function call<Name extends Callable>(
  name: Name,
  input: Input<Name>,
  signal?: AbortSignal,
): Promise<Output<Name>> {
  const { http, mayBeMissing, isRead, isLong } = verbOf(name)
  const msMax = isLong ? undefined : isRead ? READ_MS_MAX : WRITE_MS_MAX
  const { response, body } = await received(own => send(name, input, own), msMax, signal)
  // Every response of the API has `ok`. A verb's result is the field that `http.reply` names, or else all other fields.
  const { ok, ...fields } = body
  if (ok === true) return http.reply === undefined ? fields : fields[http.reply]
  if (ok !== false) throw foreignResponse(response)
  const failure: Failure = fields.error
  // Some verbs return undefined for a thing that does not exist, which HTTP sends as `NotFound`. For a request with an
  // address, a `NotFound` without an `actorId` means an unknown type or route instead, and remains an error.
  const isMissing = failure.code === 'NotFound' && (failure.actorId !== undefined || !('address' in input))
  if (mayBeMissing && isMissing) return undefined as Output<Name>
  throw new ApiError(response.status, failure)
}

/** Who the server takes this token for, and its roles: on all actors, or on those in `scope`. @throws ApiError */
export async function callerWith(
  secret: string | undefined,
  scope: Record<string, string> = {},
): Promise<CallerView> {
  const target = `/caller?${new URLSearchParams(scope)}`
  const { response, body } = await received(signal => request(target, { signal }, secret), READ_MS_MAX)
  if (body.ok === true) return body
  if (body.error?.code === 'Forbidden') return { roles: [] }
  throw body.ok === false ? new ApiError(response.status, body.error) : foreignResponse(response)
}

/** Returns the error for a response that comes from a proxy or a login in front of the console. */
function foreignResponse({ status, redirected }: Response): ApiError {
  if (redirected || status === 401)
    return new ApiError(401, {
      code: 'Unauthorized',
      message: 'You are signed out. Reload the page to sign in.',
    })
  const message = `A server in front of the console responded with status ${status}.`
  // Some proxies, such as Traefik, answer 404 while the service is being replaced.
  const isBeingReplaced = status === 404 && hasAnswered
  return new ApiError(status, { code: 'Unavailable', message, retryable: status >= 500 || isBeingReplaced })
}

/** The bytes of a stored blob. @throws ApiError */
export async function blobWith(hash: string): Promise<Blob> {
  const response = await request(`/blobs/${encodeURIComponent(hash)}`)
  if (response.ok && !response.redirected) return response.blob().catch(unreachable)
  const body = Object(await response.json().catch(() => undefined))
  throw body.ok === false ? new ApiError(response.status, body.error) : foreignResponse(response)
}

/** An id for a command or a batch. `crypto.randomUUID` is missing on pages without HTTPS. */
export function newId(): string {
  return Array.from(crypto.getRandomValues(new Uint8Array(8)), byte =>
    byte.toString(16).padStart(2, '0'),
  ).join('')
}
