/** Builds the schemas of events, as Standard Schemas. Additional fields are allowed. */
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { roundToCents } from './money.ts'

type Kind = 'number' | 'amount' | 'string' | 'boolean' | 'array'

type Fields = Readonly<Record<string, Kind | `${Kind}?`>>

type Check = (value: unknown, path: readonly PropertyKey[], issues: StandardSchemaV1.Issue[]) => void

/** An object with these fields; those marked `?` are optional. `lists` has the fields of the items of its lists. */
export function fields(kinds: Fields, lists?: Readonly<Record<string, Fields>>): StandardSchemaV1 {
  const check = checkOf(kinds, lists)
  const validate = (value: unknown) => {
    const issues: StandardSchemaV1.Issue[] = []
    check(value, [], issues)
    return issues.length === 0 ? { value } : { issues }
  }
  return { '~standard': { version: 1, vendor: 'perdure', validate } }
}

function checkOf(kinds: Fields, lists: Readonly<Record<string, Fields>> = {}): Check {
  const rules = Object.entries(kinds).map(([name, kind]) => ({
    name,
    expected: kind.replace('?', '') as Kind,
    isOptional: kind.endsWith('?'),
    checkItem: lists[name] && checkOf(lists[name]),
  }))
  return (value, path, issues) => {
    for (const { name, expected, isOptional, checkItem } of rules) {
      const found = Object(value)[name]
      if (isOptional && found === undefined) continue
      if (!isKind(expected, found))
        issues.push({ message: `expected ${nameOf[expected]}, found ${shown(found)}`, path: [...path, name] })
      else if (checkItem)
        for (const [index, item] of found.entries()) checkItem(item, [...path, name, index], issues)
    }
  }
}

const nameOf = {
  number: 'a number',
  amount: 'an amount above 0 with at most two decimals',
  string: 'a text that is not empty',
  boolean: 'true or false',
  array: 'a list',
} as const

function isKind(kind: Kind, value: unknown): boolean {
  if (kind === 'array') return Array.isArray(value)
  if (kind === 'amount')
    return typeof value === 'number' && value > 0 && value < Infinity && roundToCents(value) === value
  if (kind === 'boolean') return typeof value === 'boolean'
  return kind === 'number' ? Number.isFinite(value) : typeof value === 'string' && value !== ''
}

function shown(value: unknown): string {
  return value === undefined ? 'none' : Array.isArray(value) ? 'a list' : `${typeof value} '${value}'`
}
