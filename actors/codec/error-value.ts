/**
 * Converts anything that was thrown into plain data: errors of any library with their causes and collected errors, or values that are not errors.
 * The result is bounded in parts, depth and bytes.
 *
 * Invariant: nothing here throws. A property whose getter throws counts as missing.
 */
import type { ErrorValue } from '../errors/errors.js'

/** Bounds of one stored error. Longer parts are cut or left out. */
const ERROR_MESSAGE_CHARS_MAX = 8 * 1024
const ERROR_DETAILS_BYTES_MAX = 64 * 1024
const ERROR_STACK_CHARS_MAX = 8 * 1024
/** Bounds of a stored error together with its causes and aggregated errors. */
const ERROR_PARTS_MAX = 32
export const ERROR_DEPTH_MAX = 8
export const ERROR_BYTES_MAX = 128 * 1024

/** Length of name and message in summaries, and when the budget is used up. */
const HEAD_CHARS_MAX = 200

/** Returns details in storable form, within a number of bytes. */
export type TakeDetails = (
  details: unknown,
  bytesMax: number,
) => { readonly value: unknown; readonly bytes: number }

/** The remaining budget of an error and its nested errors. */
interface Budget {
  parts: number
  bytes: number
  readonly takeDetails: TakeDetails
  readonly visited: Set<unknown>
}

export function errorValueOf(thrown: unknown, takeDetails: TakeDetails): ErrorValue {
  const budget: Budget = {
    parts: ERROR_PARTS_MAX,
    bytes: ERROR_BYTES_MAX,
    takeDetails,
    visited: new Set(),
  }
  try {
    return storedForm(thrown, budget, 0)
  } catch {
    return { name: 'Error', message: 'an error that cannot be read' }
  }
}

function storedForm(thrown: unknown, budget: Budget, depth: number): ErrorValue {
  budget.parts--
  if (typeof thrown !== 'object' || thrown === null)
    return { name: 'Error', message: cut(thrownText(thrown), budget) }
  budget.visited.add(thrown)
  const name = read(thrown, 'name')
  const code = read(thrown, 'code')
  const value: { -readonly [Field in keyof ErrorValue]: ErrorValue[Field] } = {
    name: typeof name === 'string' && name !== '' ? cut(name, budget) : 'Error',
    message: '',
  }
  value.message = cut(messageOf(thrown), budget)
  if (typeof code === 'string' || typeof code === 'number') value.code = cut(String(code), budget)
  const details = detailsOf(thrown)
  if (details !== undefined) value.details = storedDetails(details, budget)
  const cause = part(read(thrown, 'cause'), budget, depth)
  if (cause !== undefined) value.cause = cause
  const errors = partsOf(thrown, budget, depth)
  if (errors !== undefined) value.errors = errors
  // Errors that collect others often have no message, as after a connection was tried at two addresses.
  if (value.message === '') {
    const left = { ...budget, bytes: Math.max(budget.bytes, HEAD_CHARS_MAX) }
    value.message = cut((errors ?? []).map(one => one.message).join('; '), left)
  }
  return value
}

/** Without `details`, the list of issues from a validator is used. */
function detailsOf(thrown: object): unknown {
  const details = read(thrown, 'details')
  if (details !== undefined) return details
  const issues = read(thrown, 'issues')
  return Array.isArray(issues) ? issues : undefined
}

function storedDetails(details: unknown, budget: Budget): unknown {
  const taken = budget.takeDetails(details, Math.min(ERROR_DETAILS_BYTES_MAX, budget.bytes))
  budget.bytes -= taken.bytes
  return taken.value
}

/** An error within another; undefined when there is none, when it was visited before (a cycle), or when the budget is used up. */
function part(thrown: unknown, budget: Budget, depth: number): ErrorValue | undefined {
  if (thrown === undefined || thrown === null || budget.visited.has(thrown)) return undefined
  if (depth >= ERROR_DEPTH_MAX || budget.parts <= 0 || budget.bytes <= 0) return undefined
  return storedForm(thrown, budget, depth + 1)
}

function partsOf(thrown: object, budget: Budget, depth: number): ErrorValue[] | undefined {
  const errors = read(thrown, 'errors')
  if (!Array.isArray(errors) || errors.length === 0 || Array.isArray(read(thrown, 'issues'))) return undefined
  const parts: ErrorValue[] = []
  for (let at = 0; at < errors.length; at++) {
    const one = part(errors[at], budget, depth)
    if (one !== undefined) parts.push(one)
    else if (budget.parts <= 0 || budget.bytes <= 0) {
      parts.push({ name: 'Error', message: `${errors.length - at} more errors, left out` })
      break
    }
  }
  return parts.length === 0 ? undefined : parts
}

/**
 * The stack of an error and of its causes, each below its name and message. Only for logs and entries, since processes may differ in it.
 */
export function stackOf(thrown: unknown): string {
  const lines: string[] = []
  const visited = new Set<unknown>()
  let error = thrown
  while (error !== undefined && !visited.has(error) && visited.size <= ERROR_DEPTH_MAX) {
    visited.add(error)
    lines.push(`${visited.size === 1 ? '' : 'caused by '}${headOf(error)}${framesOf(error)}`)
    error = typeof error === 'object' && error !== null ? read(error, 'cause') : undefined
  }
  return lines.join('\n').slice(0, ERROR_STACK_CHARS_MAX)
}

function headOf(error: unknown): string {
  if (typeof error !== 'object' || error === null) return thrownText(error).slice(0, HEAD_CHARS_MAX)
  const name = read(error, 'name')
  return `${typeof name === 'string' ? name : 'Error'}: ${messageOf(error)}`.slice(0, HEAD_CHARS_MAX)
}

function framesOf(error: unknown): string {
  const stack = typeof error === 'object' && error !== null ? read(error, 'stack') : undefined
  if (typeof stack !== 'string') return ''
  const at = stack.indexOf('\n    at ')
  return at === -1 ? '' : stack.slice(at)
}

/** Names of the classes of an error, the nearest first, without `Error` itself. */
export function classesOf(error: object): string[] {
  const names: string[] = []
  try {
    for (let of = Object.getPrototypeOf(error); of !== null; of = Object.getPrototypeOf(of)) {
      const name = classOf(of)
      if (!['', 'Error', 'Object'].includes(name)) names.push(name)
    }
  } catch {
    // A revoked proxy, or one that throws.
  }
  return names
}

/** Reads a property of an object that may throw. */
export function read(from: object, key: string): unknown {
  try {
    return (from as Record<string, unknown>)[key]
  } catch {
    return undefined
  }
}

/** Describes an object in a message: `an instance of Actor`. */
export function describe(value: unknown): string {
  if (typeof value !== 'object' || value === null) return `a ${typeof value}`
  const name = classOf(value)
  return name === '' ? 'an object of no known class' : `an instance of ${name}`
}

function classOf(value: object): string {
  const of = read(value, 'constructor')
  const name: unknown = typeof of === 'function' ? of.name : undefined
  return typeof name === 'string' ? name : ''
}

/** The message of an error; for other objects their JSON. */
function messageOf(thrown: object): string {
  const message = read(thrown, 'message')
  if (typeof message === 'string') return message
  try {
    const isData = classOf(thrown) === 'Object' || Array.isArray(thrown)
    const text: unknown = isData ? JSON.stringify(thrown) : undefined
    return typeof text === 'string' ? text : describe(thrown)
  } catch {
    return describe(thrown)
  }
}

function thrownText(thrown: unknown): string {
  return typeof thrown === 'function' ? describe(thrown) : String(thrown)
}

/** Truncates a string to the limit and the remaining budget. */
function cut(text: string, budget: Budget): string {
  const charsMax = Math.min(ERROR_MESSAGE_CHARS_MAX, Math.max(0, budget.bytes))
  budget.bytes -= Math.min(text.length, charsMax)
  return text.length <= charsMax ? text : `${text.slice(0, charsMax)}… (${text.length} characters)`
}
