/** Reads the input of a verb from an HTTP request; the contract says where each field is. */
import type { IncomingHttpHeaders } from 'node:http'
import { type VerbName, verbOf } from '../../../actors/contract.js'
import type { Schema } from '../../../actors/schema.js'
import { nearMiss } from '../../../actors/similar-names.js'
import type { Verb } from '../../../actors/verb.js'
import { assertBodyNames, assertQueryNames, assertTakesAddress, queryFields } from '../parameters.js'
import { badRequest } from './refusal.js'
import { addressIn } from './target.js'

/** The parts of a request. */
export interface Asked {
  /** Parameters in the path, decoded. */
  readonly params: Readonly<Record<string, string>>
  readonly search: URLSearchParams
  readonly headers: IncomingHttpHeaders
  /** Undefined without a body. */
  readonly body: unknown
}

/** @throws HttpRefusal 400, InvalidKeyError, PerdureError `InvalidEvent` */
export function readInput(
  verbName: VerbName,
  { params, search, headers, body }: Asked,
): Record<string, unknown> {
  const verb = verbOf(verbName)
  const { http } = verb
  assertQueryNames(verbName, search)
  if (isObject(body) && !isBareEvent(verb, body)) assertBodyNames(verbName, body)
  const input: Record<string, unknown> = {}
  const { type, key } = params
  if (type !== undefined && key !== undefined) input.address = addressIn(type, key, one(search, 'child'))
  if (typeof input.address === 'string') assertTakesAddress(verbName, input.address)
  if (http.id !== undefined) input[http.id] = params.id ?? params[http.id]
  for (const name of queryFields(verb)) {
    const given = one(search, name)
    if (given !== undefined) input[name] = readText(`'${name}'`, given, verb.input.properties[name]!)
  }
  if (verb.isCommand) Object.assign(input, commandNames(headers, one(search, 'commandId')))
  if (verb.stream !== undefined) resume(verb, input, headers)
  if (http.body !== undefined) Object.assign(input, readBody(verb, body))
  return input
}

/** @throws HttpRefusal 400 */
export function one(search: URLSearchParams, name: string): string | undefined {
  const values = search.getAll(name)
  if (values.length > 1) throw badRequest(`'${name}'`, 'it once', `it ${values.length} times`)
  return values[0]
}

function readText(what: string, given: string, schema: Schema): unknown {
  const {
    type,
    minimum,
    enum: known,
  } = schema as { type?: string; minimum?: number; enum?: readonly string[] }
  if (type === 'integer') return wholeNumber(what, given, minimum ?? 0)
  if (type === 'object') return jsonIn(what, given)
  if (type === 'boolean') return oneOf(what, given, ['true', 'false']) === 'true'
  return known === undefined ? given : oneOf(what, given, known)
}

function jsonIn(what: string, given: string): unknown {
  try {
    return JSON.parse(given)
  } catch {
    throw badRequest(what, 'JSON', `'${given}'`)
  }
}

function wholeNumber(what: string, given: string, least: number): number {
  const number = Number(given)
  if (!/^\d+$/.test(given) || !Number.isSafeInteger(number) || number < least)
    throw badRequest(what, `a whole number from ${least}`, `'${given}'`)
  return number
}

export function oneOf(what: string, given: string, known: readonly string[]): string {
  if (!known.includes(given)) throw badRequest(what, known.join(', '), `'${given}'`)
  return given
}

const TRACEPARENT = /^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$/

/** The id and trace context of a command. An invalid trace context is ignored, as W3C demands. */
function commandNames(headers: IncomingHttpHeaders, commandId: string | undefined): object {
  const { traceparent } = headers
  const id = commandId ?? headers['idempotency-key']
  return {
    ...(typeof id === 'string' && { id }),
    ...(typeof traceparent === 'string' && TRACEPARENT.test(traceparent) && { trace: traceparent }),
  }
}

/** After a reconnection a browser sends the id of the last event it has, which is newer than `after` in the URL. */
function resume(verb: Verb, input: Record<string, unknown>, headers: IncomingHttpHeaders): void {
  const seen = headers['last-event-id']
  if (typeof seen === 'string' && seen !== '')
    input.after = readText("'Last-Event-ID'", seen, verb.input.properties.after!)
}

function readBody(verb: Verb, given: unknown): Record<string, unknown> {
  const { http, input } = verb
  const { fields, isOptional } = http.body!
  if (given === undefined && isOptional) return {}
  const body = fieldsOf(given)
  if (fields.includes('event')) return isBareEvent(verb, body) ? { event: body } : messageIn(body)
  const read: Record<string, unknown> = {}
  for (const name of fields) {
    const schema = input.properties[name]!
    const value = body[name]
    if (value === undefined && !input.required?.includes(name)) continue
    read[name] = (schema as { type?: string }).type === 'string' ? textOf(name, value) : value
  }
  return read
}

/** Whether the body is the event itself and not `{ event, start }`. The event's contents are checked later, with its schema. */
function isBareEvent({ http }: Verb, body: object): boolean {
  if (http.body?.fields.includes('event') !== true) return false
  if (Object.hasOwn(body, 'type')) return true
  return !Object.keys(body).some(name => nearMiss(name, ['event']) !== undefined)
}

function messageIn({ event, start }: Record<string, unknown>): Record<string, unknown> {
  return start === undefined ? { event } : { event, start: { input: fieldsOf(start, "'start'").input } }
}

function fieldsOf(body: unknown, what = 'body'): Record<string, unknown> {
  if (isObject(body)) return body
  throw badRequest(what, 'an object', Array.isArray(body) ? 'an array' : body === null ? 'null' : typeof body)
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function textOf(name: string, value: unknown): string {
  if (typeof value !== 'string') throw badRequest(`'${name}'`, 'a text', typeof value)
  if (value.trim() === '') throw badRequest(`'${name}'`, 'a text', 'an empty one')
  return value
}
