/**
 * The HTTP handler: all verbs of the contract for any Node server, as one function. It reads `request.url` as given, so it can be mounted
 * under any prefix. It has no authentication; that is the task of the server it is mounted in.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Clock } from '../../../actors/clock.js'
import { toErrorValue } from '../../../actors/codec.js'
import { type Api, verbOf } from '../../../actors/contract.js'
import {
  LaterEntryError,
  LetterNotFoundError,
  NoStateError,
  type PerdureError,
  UnavailableError,
} from '../../../actors/errors.js'
import type { Limits } from '../../../actors/limits.js'
import type { Verb } from '../../../actors/verb.js'
import { parseEventId } from '../resumed-events.js'
import { bodyOf, unexpectedBodyOf } from './body.js'
import { assertNotForged } from './cross-origin.js'
import { placeOf } from './matching.js'
import { openApiDocument } from './openapi.js'
import { one, oneOf, readInput } from './read-input.js'
import { HttpRefusal } from './refusal.js'
import { reply, replyDocument, replyError, replyMetrics, SAFE_HEADERS } from './replies.js'
import { type StreamDeps, stream } from './stream.js'

export interface HandlerDeps {
  readonly clock: Clock
  readonly limits: Limits
  /** Calls the listener once when the runtime has ended. Returns a function that stops it. */
  onEnd(listener: (error: PerdureError) => void): () => void
  readonly logger: { error(facts: object, message: string): void }
  /** Metrics in Prometheus' text format. @throws UnavailableError when there are none */
  metrics?(): Promise<string>
  /** The present health; healthy when absent. */
  health?(): Health
  /** Checks the input of a verb against what only this process knows. @throws PerdureError */
  admit?(input: Readonly<Record<string, unknown>>): Promise<void>
}

/** Problems, if there are any. */
export interface Health {
  /** The process must be restarted (`/healthz`). */
  readonly ill?: string
  /** No requests should be sent at present (`/readyz`). */
  readonly unready?: string
}

export function metricsOff(): UnavailableError {
  return new UnavailableError(
    'metrics are off: createRuntime({ metrics: true }), or --metrics on the command line',
    undefined,
    false,
  )
}

export interface HandlerOptions extends HandlerDeps {
  /** Whether requests may contain paths on this machine: only for the control socket. */
  readonly isLocal?: boolean
}

export type HttpHandler = (request: IncomingMessage, response: ServerResponse) => void

export function httpHandler(api: Api, options: HandlerOptions): HttpHandler {
  const unexpected = (error: unknown) =>
    options.logger.error({ error: toErrorValue(error) }, 'an HTTP request failed unexpectedly')
  const deps = { ...options, unexpected }
  return (request, response) => {
    response.on('error', () => response.destroy())
    answer(api, request, response, deps).catch(error => {
      // The client has disconnected.
      if (response.destroyed) return
      // A destroyed request is a disconnect too, unless the handler itself stopped reading an oversized body.
      if (request.destroyed && !request.complete && !(error instanceof HttpRefusal)) return
      replyError(request, response, error, unexpected)
    })
  }
}

type HandlerContext = HandlerOptions & StreamDeps

async function answer(
  api: Api,
  request: IncomingMessage,
  response: ServerResponse,
  deps: HandlerContext,
): Promise<void> {
  const { method = 'GET' } = request
  const { path, search } = targetIn(request.url ?? '/')
  const place = placeOf(path, deps.isLocal === true)
  if (method === 'OPTIONS') {
    response.writeHead(204, { ...SAFE_HEADERS, allow: place.allow }).end()
    return
  }
  const { what, params } = place.take(method)
  if (what === 'openapi') return replyDocument(response, openApiDocument(await api.describe()))
  if (what === 'metrics') return replyMetrics(response, await metricsOf(deps))
  if (what === 'healthz' || what === 'readyz')
    return reply(request, response, 200, { ok: true, status: healthStatus(what, deps) })
  const verb = verbOf(what)
  if (verb.http.method !== 'GET') assertNotForged(request, response)
  const query = new URLSearchParams(search)
  const gone = new AbortController()
  response.once('close', () => gone.abort(new UnavailableError('the client has disconnected')))
  const body = await (verb.http.body === undefined ? unexpectedBodyOf : bodyOf)(request, deps.limits)
  const input = readInput(what, { params, search: query, headers: request.headers, body })
  if (verb.waits || verb.stream !== undefined) input.signal = gone.signal
  if (verb.stream !== undefined && input.address !== undefined && input.after !== undefined)
    await assertReached(api, String(input.address), String(input.after))
  if (body !== undefined) await deps.admit?.(input)
  const ids: string[] = []
  if (verb.stream !== undefined) input.onId = (id: string) => ids.push(id)
  const call = api[what] as (input: object) => unknown
  const result = call.call(api, input)
  if (verb.stream !== undefined) {
    const isPacked = oneOf("'encoding'", one(query, 'encoding') ?? 'json', ['json', 'msgpack']) === 'msgpack'
    const { event, id } = verb.stream
    const idOf = (item: object) => (id === undefined ? ids.pop() : String(Reflect.get(item, id)))
    return stream(request, response, result as AsyncIterable<object>, { event, idOf, isPacked }, deps)
  }
  return answerOnce(request, response, verb, input, await result)
}

function answerOnce(
  request: IncomingMessage,
  response: ServerResponse,
  { http }: Verb,
  { address, atSeq, id }: Record<string, unknown>,
  result: unknown,
): void {
  if (result === undefined && http.reply !== 'value')
    throw address === undefined
      ? new LetterNotFoundError(String(id))
      : new NoStateError(String(address), atSeq as number | undefined)
  const status = http.gives201 && (result as { created: boolean }).created ? 201 : 200
  const shown = http.reply === undefined ? (result as object) : { [http.reply]: result }
  reply(request, response, status, { ok: true, ...shown })
}

/** @throws UnavailableError when it is not; retryable if that may pass. */
function healthStatus(route: 'healthz' | 'readyz', deps: HandlerContext): string {
  const { ill, unready } = deps.health?.() ?? {}
  if (ill !== undefined) throw new UnavailableError(ill, undefined, false)
  if (route === 'healthz') return 'healthy'
  if (unready !== undefined) throw new UnavailableError(unready)
  return 'ready'
}

function metricsOf(deps: HandlerContext): Promise<string> {
  if (deps.metrics === undefined) throw new UnavailableError('no metrics are kept here', undefined, false)
  return deps.metrics()
}

/**
 * Checked before the stream begins, since a browser would reconnect again and again after an error within it.
 * @throws LaterEntryError when the actor has not reached that entry yet.
 */
async function assertReached(api: Api, address: string, id: string): Promise<void> {
  const after = parseEventId(address, id).seq
  const seq = (await api.get({ address }))?.seq ?? 0
  if (after > seq) throw new LaterEntryError(address, after, seq)
}

/** Path and query as they were sent. `URL` would resolve `%2E%2E` as a step up. */
function targetIn(url: string): { path: string; search: string } {
  const target = url.startsWith('/') ? url : url.replace(/^[a-z][a-z0-9+.-]*:\/\/[^/?#]*/i, '')
  const end = target.indexOf('?')
  const path = end === -1 ? target : target.slice(0, end)
  return { path: path.startsWith('/') ? path : `/${path}`, search: end === -1 ? '' : target.slice(end + 1) }
}
