/** Checks the fields of queries, batches and schedules. An unknown field is refused: a misspelled condition would match every actor. */

import type { StandardSchemaV1 } from '@standard-schema/spec'
import { whereProblem } from '../model/attributes.ts'
import { valuesOf } from '../util/one-or-more.ts'
import { A_DURATION, toMs } from './duration.ts'
import { suggestion } from './option-names.ts'

/** Returns what is wrong with a value, or undefined. */
export type Check = (value: unknown) => string | undefined

type Fields = Readonly<Record<string, Check>>

export const isString: Check = value => (typeof value === 'string' ? undefined : 'must be a string')
export const isNumber: Check = value => (Number.isFinite(value) ? undefined : 'must be a number')
export const isObject: Check = value =>
  typeof value === 'object' && value !== null && !Array.isArray(value) ? undefined : 'must be an object'

export function isOneOf(...allowed: readonly unknown[]): Check {
  return value => (allowed.includes(value) ? undefined : `must be ${allowed.join(' or ')}`)
}

export function hasFields(required: Fields, optional: Fields = {}): Check {
  const all = { ...required, ...optional }
  const names = Object.keys(all).join(', ')
  return value => {
    if (isObject(value) !== undefined) return `must be an object with ${names}`
    const given = value as Readonly<Record<string, unknown>>
    const unknown = Object.keys(given).find(name => !Object.hasOwn(all, name))
    if (unknown !== undefined)
      return `unknown field '${unknown}': expected one of ${names}${suggestion(unknown, Object.keys(all))}`
    for (const [name, check] of Object.entries(all)) {
      const problem = given[name] === undefined && name in optional ? undefined : check(given[name])
      if (problem !== undefined) return `${name}: ${problem}`
    }
    return undefined
  }
}

const isDuration: Check = value => {
  const ms = toMs(value)
  if (Number.isFinite(ms)) return undefined
  return ms === value ? `must be ${A_DURATION}` : `must be ${A_DURATION}, found ${ms}`
}
const isAge: Check = value =>
  isDuration(value) ?? ((toMs(value) as number) < 0 ? 'must not be negative' : undefined)

/** The most states, tags or statuses that one query may name. */
const VALUES_MAX = 100

/** An empty list is refused, since a query string cannot tell it from a missing condition, which matches all actors. */
function isOneOrMore(check: Check): Check {
  return given => {
    const values = valuesOf(given)
    if (values.length === 0 || values.length > VALUES_MAX) return `must have 1 to ${VALUES_MAX} values`
    return Array.from(values, check).find(problem => problem !== undefined)
  }
}

export const isStatus = isOneOf('active', 'done', 'error', 'stopped')

/** The conditions that may have several values. */
export const choiceFields = {
  state: isOneOrMore(isString),
  tag: isOneOrMore(isString),
  status: isOneOrMore(isStatus),
} satisfies Fields

/** The conditions of `list`, `count` and `batch`. */
export const filterFields = {
  ...choiceFields,
  version: isString,
  retrying: isOneOf(true, false),
  idleMs: isDuration,
  prefix: isString,
  olderThanMs: isAge,
  newerThanMs: isAge,
  where: value => {
    const expected = whereProblem(value)
    return expected && `needs ${expected}`
  },
} satisfies Fields

/** For the `schemas` of a definition. */
export function asSchema<Value>(check: Check): StandardSchemaV1<Value> {
  const validate = (value: unknown): StandardSchemaV1.Result<Value> => {
    const message = check(value)
    return message === undefined ? { value: value as Value } : { issues: [{ message }] }
  }
  return { '~standard': { version: 1, vendor: 'perdure', validate } }
}
