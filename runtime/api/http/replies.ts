/** Writes responses and errors as JSON or MessagePack. Responses must not be cached. */

import { encode, toEventJson, toJson, toReplyJson } from '#actors/codec/codec.ts'
import { PerdureError } from '#actors/errors/errors.ts'
import { httpStatusOf } from '#actors/errors/http-status.ts'
import {
  AccessError,
  accessStatuses,
  asPublicError,
  errorBody,
  internalError,
  type PublicError,
} from '#actors/errors/wire-error.ts'
import { type HttpRequest, type HttpResponse, isCutOff } from './exchange.ts'
import { CONSOLE_JSON, MSGPACK, TAGGED_JSON } from './paths.ts'

export const SAFE_HEADERS = {
  'cache-control': 'no-store, no-transform',
  'x-content-type-options': 'nosniff',
} as const

const CHALLENGE = { 'www-authenticate': 'Bearer' }

/** Seconds after which an overloaded or full runtime may be asked again. */
const RETRY_AFTER_S = '1'

export function reply(
  request: HttpRequest,
  response: HttpResponse,
  status: number,
  body: object,
  headers: Readonly<Record<string, string>> = {},
): void {
  const isPacked = accepts(request, MSGPACK)
  const bytes = isPacked ? encode(body) : Buffer.from(jsonText(request, body))
  const write = isCutOff(request) ? sendAndClose : send
  write(response, status, bytes, {
    ...headers,
    vary: 'accept',
    'content-type': isPacked ? MSGPACK : accepts(request, TAGGED_JSON) ? TAGGED_JSON : JSON_TYPE,
  })
}

/** JSON without the tags for special values, for documents that contain no actor's values. */
export function replyDocument(response: HttpResponse, document: object): void {
  send(response, 200, Buffer.from(JSON.stringify(document)), { 'content-type': JSON_TYPE })
}

/** Metrics in Prometheus' text format, version 0.0.4. */
export function replyMetrics(response: HttpResponse, text: string): void {
  send(response, 200, Buffer.from(text), { 'content-type': 'text/plain; version=0.0.4; charset=utf-8' })
}

const JSON_TYPE = 'application/json; charset=utf-8'

function send(
  response: HttpResponse,
  status: number,
  bytes: Uint8Array,
  headers: Readonly<Record<string, string>>,
): void {
  if (response.destroyed || response.writableEnded) return
  response.writeHead(status, { ...SAFE_HEADERS, ...headers, 'content-length': bytes.length })
  response.end(bytes)
}

const LINGER_MS = 1_000

/**
 * Replies to a request whose body was not read to its end, and closes the connection a little later. Closing it at once
 * with unread data would reset it, and the client would lose the response.
 */
const sendAndClose: typeof send = (response, status, bytes, headers) => {
  if (response.destroyed || response.writableEnded) return
  response.writeHead(status, {
    ...SAFE_HEADERS,
    ...headers,
    connection: 'close',
    'content-length': bytes.length,
  })
  response.write(bytes)
  if (response.setTimeout === undefined) response.end()
  else response.setTimeout(LINGER_MS, () => response.end())
}

/** @param unexpected called with errors that no caller can have caused. */
export function replyError(
  request: HttpRequest,
  response: HttpResponse,
  thrown: unknown,
  unexpected: (error: unknown) => void,
): void {
  const error = asPublicError(thrown)
  if (error === undefined) unexpected(thrown)
  const exposed = error ?? internalError('the request')
  const status = error === undefined ? 500 : statusOf(error)
  const body = errorBody(exposed)
  const later: Record<string, string> =
    (status === 503 || status === 507) && body.error.retryable ? { 'retry-after': RETRY_AFTER_S } : {}
  const own = error instanceof HttpRefusal ? error.headers : status === 401 ? CHALLENGE : {}
  if (response.headersSent) response.destroy()
  else reply(request, response, status, body, { ...later, ...own })
}

function statusOf(error: PublicError): number {
  if (error instanceof HttpRefusal) return error.status
  if (error instanceof AccessError) return accessStatuses[error.accessCode]
  return httpStatusOf(error)
}

/** Writes a response as JSON. Encoded states are left out, since only a client with the definition can read them. */
export function jsonText(request: HttpRequest, body: object): string {
  if (accepts(request, TAGGED_JSON)) return toJson(withoutState(body))
  return (accepts(request, CONSOLE_JSON) ? toEventJson : toReplyJson)(withoutState(body))
}

function withoutState(body: object): object {
  const exposed: Record<string, unknown> = { ...body }
  if (exposed.state instanceof Uint8Array) delete exposed.state
  for (const field of ['actor', 'snapshot'] as const) {
    const view = exposed[field]
    if (typeof view === 'object' && view !== null) exposed[field] = withoutState(view)
  }
  return exposed
}

function accepts(request: HttpRequest, type: string): boolean {
  return (request.headers.accept ?? '').toLowerCase().includes(type)
}

/** An error of the HTTP handler itself, with its status. */
export class HttpRefusal extends PerdureError {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>

  constructor(
    status: number,
    message: string,
    details: Readonly<Record<string, unknown>>,
    headers: Readonly<Record<string, string>> = {},
  ) {
    super(status === 404 ? 'NotFound' : 'InvalidEvent', message, { details })
    this.status = status
    this.headers = headers
  }
}

/** An invalid parameter, header or body. */
export function badRequest(what: string, expected: string, found: string): HttpRefusal {
  return new HttpRefusal(400, `bad ${what}: expected ${expected}, found ${found}`, { what, expected, found })
}
