/** Replaces the fields with certain names in a value or a text. The API, exports, the inspector and the logs all use this. */

import { builtInTypeOf } from '#actors/codec/built-in-classes.ts'
import { isOpaque, opaqueFormOf } from '#actors/codec/classes.ts'
import { toErrorValue } from '#actors/codec/codec.ts'
import { isRestored } from '#actors/codec/error-class.ts'
import { Reference } from '#actors/model/address.ts'

export const REDACTED = '[redacted]'
/** The field that has the hash of a blob in JSON. Among the names, it stands for all blobs. */
const BLOBS = '$blob'

export type Names = ReadonlySet<string>
export type Fields = Readonly<Record<string, unknown>>

/** A copy of a user's value, with the fields of those names replaced at every depth. */
export function redacted(value: unknown, names: Names): unknown {
  if (typeof value === 'string') return inText(value, names)
  if (typeof value !== 'object' || value === null || value instanceof Reference) return value
  const field = (name: unknown, item: unknown) =>
    names.has(name as string) ? REDACTED : (name === 'stack' ? inStack : redacted)(item, names)
  if (isEntries(value)) return value.map(([name, item]) => [inText(name, names), field(name, item)])
  if (Array.isArray(value)) return value.map(item => redacted(item, names))
  if (isPlain(value)) return mapFields(withoutToolInput(value), field)
  if (value instanceof Map)
    return new Map([...value].map(([key, item]) => [redacted(key, names), field(key, item)]))
  if (value instanceof Set) return new Set([...value].map(item => redacted(item, names)))
  if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) return REDACTED
  if (value instanceof Blob && names.has(BLOBS)) return REDACTED
  // An instance of a class from `defineClass` is redacted in its stored form. A stored error that was given its class
  // back (`isRestored`) is treated as any other error.
  const opaque = isRestored(value) ? undefined : opaqueFormOf(value)
  if (builtInTypeOf(Object(opaque).class) !== undefined) return value
  if (opaque !== undefined) return redacted(opaque, names)
  return value instanceof Error ? redacted({ ...toErrorValue(value) }, names) : value
}

/** An agent streams the input of a tool call as pieces of JSON, which cannot be searched (machines/agent/live-text.ts). */
function withoutToolInput(value: Fields): Fields {
  if (value.type === 'tool-input-delta') return { ...value, inputTextDelta: REDACTED }
  return value.type === 'tool' && typeof value.text === 'string' ? { ...value, text: REDACTED } : value
}

/** Returns true for a list of pairs of name and value, as `Object.entries` gives, or as a map appears in a log line. */
function isEntries(value: object): value is [string, unknown][] {
  return (
    Array.isArray(value) &&
    value.every(item => Array.isArray(item) && item.length === 2 && typeof item[0] === 'string')
  )
}

/**
 * Redacts a stack, which repeats the message of its error. The frames stay, even if the message has to be cut short.
 */
export function inStack(stack: unknown, names: Names): unknown {
  if (typeof stack !== 'string') return redacted(stack, names)
  if (names.has('stack') || names.has('message')) return REDACTED
  const lines = stack.split('\n')
  const frames = lines.splice(lines.findLastIndex(line => !line.startsWith('    at ')) + 1)
  return [lines.join('\n'), ...frames].map(part => inText(part, names)).join('\n')
}

/**
 * What precedes the value of a field: in JSON, which may be escaped inside other JSON; as `util.inspect` prints it; in a form or a query.
 * It only looks ahead, so that no match covers another.
 */
const FIELD = new RegExp(
  [
    /"(?<json>[^"\\]{1,256})(?<escapes>\\*)"\s*:\s*/,
    /[{,](?:\s|\\+n)*'?(?<printed>[\w$-]{1,256})'?(?::| =>) /,
    /(?:^|[^\w$%-]|%5B|\\n)(?<form>[\w$-]{1,256})(?:\]|%5D)?=/,
  ]
    .map(({ source }) => `(?=(${source}))`)
    .join('|'),
  'g',
)
/** A string or a number that is certainly complete. */
const VALUE = /(?:"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[\w.+-]+)(?=\s*(?:[,}]|$))/y
const FORM_VALUE = /(?!["'\\{[])[^&\s"]*/y
/** Outside a query a value may have spaces, so it reaches to the next pair. */
const SPACED_VALUE = /(?!["'\\{[])[^&\n"]*?(?=[&\n"]|\s[\w$-]{1,256}=|$)/y

/**
 * Redacts the fields within a string, such as the body of a request in the message of an error. Where the end of a
 * hidden value is not certain, the rest of the text is cut off.
 */
export function inText(text: string, names: Names): string {
  if (![...names].some(name => text.includes(name))) return text
  let shown = ''
  let end = 0
  for (const match of text.matchAll(FIELD)) {
    const { json, printed, form, escapes } = match.groups ?? {}
    if (match.index < end || !names.has(json ?? printed ?? form ?? '')) continue
    // The match itself is empty, as `FIELD` only looks ahead. Its first group with text is what precedes the value.
    const start = match.index + (match.find(Boolean) ?? '').length
    if (text.startsWith(REDACTED, start)) continue
    shown += text.slice(end, start) + (form === undefined ? `"${REDACTED}"` : REDACTED)
    // The character before the name tells a query (`?a=`, `&a=`, `[a]=`, `%5Ba%5D=`) from other text.
    const isInQuery = '?&[%'.includes(text.charAt(match.index))
    const value = form === undefined ? VALUE : isInQuery ? FORM_VALUE : SPACED_VALUE
    value.lastIndex = start
    // In JSON that is escaped inside other JSON, the end of a value is never certain.
    if (escapes || !value.test(text)) return shown
    end = value.lastIndex
  }
  return shown + text.slice(end)
}

/**
 * Returns a copy with each field mapped. The stored form of a class instance has the fields `class`, `value` and a
 * marker. Only its `value`, at index 1, is the user's data, so the other two stay as they are.
 */
export function mapFields(value: Fields, map: (name: string, field: unknown) => unknown): Fields {
  const entries = Object.entries(value)
  const isInstance = isOpaque(value)
  const copy = Object.fromEntries(
    entries.map(([name, field], index) => [name, isInstance && index !== 1 ? field : map(name, field)]),
  )
  return Object.setPrototypeOf(copy, Object.getPrototypeOf(value))
}

export function isPlain(value: unknown): value is Fields {
  if (typeof value !== 'object' || value === null) return false
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === Object.prototype || prototype === null
}
