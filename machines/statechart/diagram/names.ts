/**
 * Names for the actions, guards and sources of a machine where only text is possible. Named parts keep their names;
 * XState's own are described by their data; a user's function has its own name. The names are for display: two different
 * inline functions may have the same one.
 */
import { defined } from '#actors/util/defined.ts'

/** An action or a guard by name, as a config in JSON has it. */
export interface Named {
  readonly type: string
  readonly params?: unknown
}

/** Converts an action or a guard from a config: a name, an object with one, or a function. */
export function namedAction(action: unknown): Named {
  return named(action, builtinName)
}

export function namedGuard(guard: unknown): Named {
  return named(guard, combinedName)
}

/** A guard as a chart shows it, with the parameters that are data: `isNext(refund)`, `exceeds(limit=5)`. */
export function guardLabel(guard: unknown): string {
  const { type, params } = namedGuard(guard)
  return params === undefined ? type : `${type}(${paramsLabel(params)})`
}

function paramsLabel(params: unknown): string {
  const show = (value: unknown): string => (typeof value === 'string' ? value : JSON.stringify(value))
  if (typeof params !== 'object' || params === null) return show(params)
  if (Array.isArray(params)) return params.map(show).join(', ')
  return Object.entries(params)
    .map(([name, value]) => `${name}=${show(value)}`)
    .join(', ')
}

function named(part: unknown, ownName: (part: Fields) => string | undefined): Named {
  if (typeof part === 'string') return { type: part }
  if (typeof part === 'function') return { type: ownName(part as unknown as Fields) ?? functionName(part) }
  const { type, params } = part as Fields
  const json = plain(params)
  return { type: String(type), ...defined({ params: json }) }
}

/** The data in one of XState's own functions. */
type Fields = Readonly<Record<string, unknown>>

/** Names that a function gets from its property, such as `actions`, say nothing about it. */
const PROPERTY_NAMES = new Set(['', 'actions', 'entry', 'exit', 'guard', 'guards', 'anonymous'])

function functionName(part: { readonly name: string }): string {
  return PROPERTY_NAMES.has(part.name) ? 'inline' : part.name
}

/** Describes an action made by XState's creators: `assign(a, b)`, `raise(NEXT)`, `sendTo(child, GO)`. */
function builtinName(action: Fields): string | undefined {
  const { type, event, id, delay } = action
  if (typeof type !== 'string' || !type.startsWith('xstate.')) return undefined
  const kind = type.slice('xstate.'.length)
  const eventName = (event as Fields | undefined)?.type
  const label = (...parts: unknown[]) => {
    const known = parts.filter(part => typeof part === 'string' || typeof part === 'number')
    const later = typeof delay === 'string' || typeof delay === 'number' ? ` after ${delay}` : ''
    return `${kind}${known.length === 0 ? '' : `(${known.join(', ')})`}${later}`
  }
  switch (kind) {
    case 'assign':
      return typeof action.assignment === 'object' ? label(...Object.keys(action.assignment as object)) : kind
    case 'sendTo':
      // XState's `sendParent` makes a `sendTo`, so the word at the start of the label is replaced.
      return action.to === '#_parent'
        ? `sendParent${label(eventName).slice(kind.length)}`
        : label(action.to, eventName)
    case 'spawnChild':
      return label(action.src, id)
    case 'cancel':
      return label(action.sendId)
    case 'stopChild':
      return label(action.actorRef)
    default:
      return label(eventName)
  }
}

/** `and`, `or`, `not` and `stateIn` as a logical expression. */
function combinedName(guard: Fields): string | undefined {
  const { name, guards, stateValue } = guard
  if (name === 'stateIn' && stateValue !== undefined)
    return `in ${typeof stateValue === 'string' ? stateValue : JSON.stringify(stateValue)}`
  if (!Array.isArray(guards)) return undefined
  // An operand that itself contains `&&` or `||` gets parentheses. So does any operand of `not` with a space in it.
  const parts = guards.map(guard => {
    const text = guardLabel(guard)
    return guards.length > 1 && / (&&|\|\|) /.test(text) ? `(${text})` : text
  })
  if (name === 'not') return / /.test(parts[0] ?? '') ? `!(${parts[0]})` : `!${parts[0]}`
  return parts.join(name === 'or' ? ' || ' : ' && ')
}

/** The part of a value that JSON can represent; undefined for functions and values that cannot be encoded. */
export function plain(value: unknown): unknown {
  if (typeof value === 'function' || value === undefined) return undefined
  try {
    return JSON.parse(JSON.stringify(value) ?? 'null')
  } catch {
    return undefined
  }
}

export function listOf(value: unknown): readonly unknown[] {
  if (value === undefined) return []
  return Array.isArray(value) ? value : [value]
}
