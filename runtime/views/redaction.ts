/**
 * Replaces the values of fields with certain names in everything that a verb returns. A response is walked along its schema: fields that the
 * contract declares are kept, and all other values are searched. So a new verb is covered without code of its own.
 *
 * Invariant: what cannot be searched, such as an encoded state, is left out.
 */

import { isOpaque, opaqueFormOf } from '../../actors/codec/classes.js'
import { toErrorValue } from '../../actors/codec/codec.js'
import { isRestored } from '../../actors/codec/error-class.js'
import { type Api, type VerbName, verbOf } from '../../actors/contract/contract.js'
import { NO_USER_DATA, type Schema } from '../../actors/contract/schema.js'
import { STATE_FIELD } from '../../actors/contract/views.js'
import { type ErrorValue, PerdureError } from '../../actors/errors/errors.js'
import { AccessError, errorOf } from '../../actors/errors/wire-error.js'
import { Reference } from '../../actors/model/address.js'
import { callByName, forwardingApi } from './forwarding-api.js'

const REDACTED = '[redacted]'

type Names = ReadonlySet<string>
type Fields = Readonly<Record<string, unknown>>

/** The verbs of workers are not redacted: an activity needs its real input. */
export function redactingApi(api: Api, names: Names): Api {
  if (names.size === 0) return api
  return forwardingApi((name, input) => {
    const { role, stream, response } = verbOf(name)
    const call = () => callByName(api, name, input)
    if (role === 'work') return call()
    assertNoHiddenName(name, input, names)
    if (stream !== undefined) return redactedItems(call() as AsyncIterable<unknown>, response, names)
    return (call() as Promise<unknown>).then(
      result => (names.has(input.selector as string) ? REDACTED : along(response, result, names)),
      error => Promise.reject(redactedError(error, names)),
    )
  })
}

async function* redactedItems(items: AsyncIterable<unknown>, schema: Schema, names: Names) {
  try {
    for await (const item of items) yield along(schema, item, names)
  } catch (error) {
    throw redactedError(error, names)
  }
}

/** A filter, an order or a completion would reveal the values of a hidden attribute. @throws AccessError */
function assertNoHiddenName(verb: VerbName, { where, orderBy, attribute }: Fields, names: Names): void {
  const used = [...Object.keys(Object(where)), String(orderBy ?? '').replace(/^-/, ''), attribute]
  const hidden = used.find(name => names.has(name as string))
  if (hidden !== undefined)
    throw new AccessError(
      'Forbidden',
      `'${verb}' cannot use the attribute '${hidden}', because it is redacted`,
      {
        attribute: hidden,
      },
    )
}

/** The error of a failed step repeats what the actor's code has thrown. */
function redactedError(error: unknown, names: Names): unknown {
  if (!(error instanceof PerdureError)) return error
  const { code, message, retryable, actorId, details, cause } = error
  return new PerdureError(code, inText(message, names), {
    retryable,
    actorId,
    details: redacted(details, names) as Fields | undefined,
    cause: cause === undefined ? undefined : errorOf(inError(toErrorValue(cause), names) as ErrorValue),
  })
}

function along(schema: Schema, value: unknown, names: Names): unknown {
  const { items, properties, additionalProperties: others } = schema
  if (schema[NO_USER_DATA]) return value
  if (items !== undefined && Array.isArray(value)) return value.map(item => along(items, item, names))
  if (!isPlain(value) || (properties === undefined && typeof others !== 'object'))
    return redacted(value, names)
  const fields = Object.entries(value).flatMap(([name, field]): [string, unknown][] => {
    const declared = properties && Object.hasOwn(properties, name) ? properties[name] : undefined
    if (declared === undefined)
      return [
        [name, names.has(name) ? REDACTED : along(typeof others === 'object' ? others : {}, field, names)],
      ]
    if (name === STATE_FIELD && field instanceof Uint8Array) return []
    if (name === 'stack') return [[name, inStack(field, names)]]
    if (name === 'command') return [[name, inCommand(field, names)]]
    const isError = (name === 'error' || name === 'failure') && declared.properties === undefined
    return [[name, isError ? inError(field, names) : along(declared, field, names)]]
  })
  return Object.fromEntries(fields)
}

/** Fields of a command, and of the objects in it, whose values come from users. */
const PAYLOADS: Names = new Set([
  'input',
  'output',
  'argument',
  'details',
  'heartbeat',
  'snapshot',
  'migrated',
])

/** Keeps the command's own fields, which may have names such as `token` or `order`. */
function inCommand(part: unknown, names: Names): unknown {
  if (!isPlain(part)) return redacted(part, names)
  return mapFields(part, (name, field) => {
    if (name === 'error') return inError(field, names)
    if (name === 'stack') return inStack(field, names)
    if (name === 'event' && isPlain(field)) return { ...(redacted(field, names) as object), type: field.type }
    return PAYLOADS.has(name) ? redacted(field, names) : inCommand(field, names)
  })
}

/** Keeps the name of the error. */
function inError(error: unknown, names: Names): unknown {
  const hidden = redacted(error, names)
  if (!isPlain(error) || typeof error.name !== 'string' || typeof error.message !== 'string') return hidden
  const stack = error.stack === undefined ? {} : { stack: inStack(error.stack, names) }
  return { ...(hidden as object), name: error.name, ...stack }
}

/** A stack repeats the message of its error. */
function inStack(stack: unknown, names: Names): unknown {
  const reveals = (name: string) =>
    name === 'stack' || name === 'message' || String(stack).includes(JSON.stringify(name))
  return stack !== undefined && [...names].some(reveals) ? REDACTED : stack
}

/** A copy of a user's value, with the fields of those names replaced at every depth. */
export function redacted(value: unknown, names: Names): unknown {
  if (typeof value === 'string') return inText(value, names)
  if (typeof value !== 'object' || value === null || value instanceof Reference) return value
  const field = (name: unknown, item: unknown) =>
    names.has(name as string) ? REDACTED : redacted(item, names)
  if (Array.isArray(value)) return value.map(item => redacted(item, names))
  if (isPlain(value)) return mapFields(withoutToolInput(value), field)
  if (value instanceof Map)
    return new Map([...value].map(([key, item]) => [redacted(key, names), field(key, item)]))
  if (value instanceof Set) return new Set([...value].map(item => redacted(item, names)))
  if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) return REDACTED
  const opaque = isRestored(value) ? undefined : opaqueFormOf(value)
  if (opaque !== undefined) return redacted(opaque, names)
  return value instanceof Error ? redacted({ ...toErrorValue(value) }, names) : value
}

/** An agent streams the input of a tool call as pieces of JSON, which cannot be searched (machines/agent/live-text.ts). */
function withoutToolInput(value: Fields): Fields {
  if (value.type === 'tool-input-delta') return { ...value, inputTextDelta: REDACTED }
  return value.type === 'tool' && typeof value.text === 'string' ? { ...value, text: REDACTED } : value
}

/** A field of JSON, with its value unless that is an object or an array. The text may be cut off, or escaped inside other JSON. */
const JSON_FIELD = /"([^"\\]{1,256})(\\*)"\s*:\s*(?=("(?:[^"\\]|\\.)*"|[\w.+-]+)?)/g

/** JSON in a string, such as the body of a response in the message of an error. */
function inText(text: string, names: Names): string {
  let shown = ''
  let end = 0
  for (const { 0: field, 1: name, 2: escapes, 3: value, index } of text.includes('"')
    ? text.matchAll(JSON_FIELD)
    : []) {
    if (index < end || !names.has(name!)) continue
    shown += `${text.slice(end, index + field.length)}"${REDACTED}"`
    if (value === undefined || escapes !== '') return shown
    end = index + field.length + value.length
  }
  return shown + text.slice(end)
}

function mapFields(value: Fields, map: (name: string, field: unknown) => unknown): Fields {
  const entries = Object.entries(value)
  const isInstance = isOpaque(value)
  const copy = Object.fromEntries(
    entries.map(([name, field], index) => [name, isInstance && index !== 1 ? field : map(name, field)]),
  )
  return Object.setPrototypeOf(copy, Object.getPrototypeOf(value))
}

function isPlain(value: unknown): value is Fields {
  if (typeof value !== 'object' || value === null) return false
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === Object.prototype || prototype === null
}
