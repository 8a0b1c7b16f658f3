/** Derives the fields of a form from a JSON Schema, and reads a value from their texts. What no plain field can hold is entered as JSON. */

import type { OutputUnit, SchemaObject as Schema } from '@cfworker/json-schema'
import { type JsonSchema, TAG_KEYWORD } from '#actors/contract/definition.ts'
import { parseBigint, parseJson, parseNumber, parseTime } from './parse.ts'

/**
 * How the text of each kind of field becomes its value. `date` is a `Date`; `time` and `day` are strings in the formats
 * `date-time` and `date`.
 */
const PARSERS = {
  text: String,
  day: String,
  time: parseTime,
  date: (text: string) => ({ $date: parseTime(text) }),
  number: parseNumber,
  bigint: parseBigint,
  choice: (text: string): unknown => JSON.parse(text),
  json: parseJson,
}

export interface Field {
  /** The field's location as the validator reports it, such as `#/address/city`. */
  readonly id: string
  readonly name: string
  readonly kind: 'object' | keyof typeof PARSERS
  readonly schema: Schema
  readonly isRequired: boolean
  readonly isNullable: boolean
  readonly choices: readonly unknown[]
  readonly fields: readonly Field[]
}

/** The text of each field, by the field's id. */
export type Texts = Readonly<Record<string, string>>

const DEPTH_MAX = 3
const FIELDS_MAX = 50

/**
 * Returns the root field of the form for a schema.
 * @param isJson whether the whole value is one field.
 */
export function formOf(schema: JsonSchema | undefined, isJson: boolean): Field {
  const root = (schema ?? {}) as Schema
  const fieldOf = (id: string, name: string, given: unknown, isRequired: boolean, depth: number): Field => {
    const { schema, isNullable } = plainSchema(given, root)
    const choices =
      'const' in schema ? [schema.const] : (schema.enum ?? (schema.type === 'boolean' ? [true, false] : []))
    const kind = isJson ? 'json' : choices.length > 0 ? 'choice' : kindOf(schema, depth)
    const fields = Object.entries(kind === 'object' ? schema.properties! : {}).map(([key, property]) =>
      fieldOf(`${id}/${pointerTo(key)}`, key, property, schema.required?.includes(key) === true, depth + 1),
    )
    return { id, name, kind, schema, isRequired, isNullable, choices, fields }
  }
  return fieldOf('#', 'Value', root, schema !== undefined, 0)
}

function kindOf(schema: Schema, depth: number): Field['kind'] {
  const { type, properties, additionalProperties: others, allOf, anyOf, oneOf } = schema
  const { [TAG_KEYWORD]: tag, format } = schema
  // JSON Schema has no type for a `Date` or a `bigint`, so Perdure marks their schemas with `TAG_KEYWORD`.
  if (tag === 'date' || tag === 'bigint') return tag
  if (type === 'string') return format === 'date-time' ? 'time' : format === 'date' ? 'day' : 'text'
  if (type === 'number' || type === 'integer') return 'number'
  if (type !== 'object' || properties === undefined || (allOf ?? anyOf ?? oneOf) !== undefined) return 'json'
  const count = Object.keys(properties).length
  // An object is entered as JSON if it lies too deep, has too many fields, or allows only fields that it does not name.
  return depth >= DEPTH_MAX || count > FIELDS_MAX || (count === 0 && others) ? 'json' : 'object'
}

/** Follows a reference within the schema, and separates `null` from the other type. */
function plainSchema(given: unknown, root: Schema): { schema: Schema; isNullable: boolean } {
  const resolved = (part: unknown): Schema => {
    const { $ref, ...own } = Object(part) as Schema
    const name = /^#\/\$defs\/([^/]+)$/.exec($ref ?? '')?.[1]
    return { ...(name === undefined ? {} : (root.$defs?.[name] as Schema)), ...own }
  }
  const { anyOf, ...schema } = resolved(given)
  // Alternatives are written as `anyOf`, or as a list of types such as `['string', 'null']`.
  const types = Array.isArray(schema.type) ? schema.type.map(type => ({ type })) : undefined
  const alternatives = (anyOf ?? types ?? []).map(resolved)
  const others = alternatives.filter(alternative => alternative.type !== 'null')
  const isNullable = others.length < alternatives.length
  if (others.length === 1) return { schema: { ...schema, ...others[0] }, isNullable }
  // Alternatives that are all constants become an `enum`, which is shown as a list to choose from.
  const isChoice = others.length > 1 && others.every(alternative => 'const' in alternative)
  return {
    schema: isChoice
      ? { ...schema, enum: others.map(alternative => alternative.const) }
      : { ...schema, anyOf },
    isNullable,
  }
}

/** Escapes a key as one step of a JSON Pointer in a URL's fragment, which is how the validator writes locations. */
function pointerTo(key: string): string {
  return encodeURI(key.toWellFormed().replaceAll('~', '~0').replaceAll('/', '~1'))
}

/** Returns the text that each field shows for a value. */
export function textsOf(field: Field, value: unknown): Texts {
  const { id, kind, fields, choices, isRequired } = field
  if (kind === 'object') {
    const own = (name: string) => (Object.hasOwn(Object(value), name) ? Object(value)[name] : undefined)
    return Object.assign({}, ...fields.map(field => textsOf(field, own(keyOf(field)))))
  }
  // A missing value leaves the field empty, except that a required choice with a single option is filled in.
  if (value === undefined)
    return kind === 'choice' && isRequired && choices.length === 1 ? textsOf(field, choices[0]) : {}
  if (kind === 'json') return { [id]: JSON.stringify(value, null, 2) }
  if (value === null && kind !== 'choice') return {}
  // Strings, dates and bigints are shown without quotes or tags. The text of a choice is always its JSON.
  const plain = Object(value).$date ?? Object(value).$bigint ?? value
  return { [id]: kind !== 'choice' && typeof plain === 'string' ? plain : JSON.stringify(value) }
}

/** Returns the field's key in tagged JSON, where a name that begins with `$` gets a second `$`. */
function keyOf({ name }: Field): string {
  return name.startsWith('$') ? `$${name}` : name
}

/** Returns a copy of tagged JSON in which keys that begin with `$$` have a single `$` again. */
export function unescaped(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map(unescaped)
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [key.replace(/^\$(?=\$)/, ''), unescaped(item)]),
  )
}

/**
 * Returns whether the form's fields can hold all of the value. They would drop a property that the schema does not
 * name.
 */
export function canHold(form: Field, value: unknown): boolean {
  const isIn = (part: unknown, whole: unknown): boolean =>
    typeof part === 'object' && part !== null
      ? whole !== undefined && Object.entries(part).every(([key, item]) => isIn(item, Object(whole)[key]))
      : part === undefined || part === whole
  // The value is written into the fields and read back, without a check against the schema. All of it must survive.
  return isIn(value, read(form, textsOf(form, value), () => []).value)
}

export interface Reading {
  readonly value: unknown
  /** The message for each field that has a problem, by the field's id. */
  readonly problems: ReadonlyMap<string, string>
  /** Whether a text could not be parsed, so that the value lacks it. */
  readonly isMalformed: boolean
}

/** Reads the value from the texts of a form, and checks it against the schema. */
export function read(form: Field, texts: Texts, errorsOf: (value: unknown) => OutputUnit[]): Reading {
  const problems = new Map<string, string>()
  let isMalformed = false
  const isEmpty = (field: Field): boolean =>
    field.kind === 'object' ? field.fields.every(isEmpty) : (texts[field.id] ?? '').trim() === ''
  const readField = (field: Field): unknown => {
    const { id, kind, isRequired, isNullable } = field
    // An empty optional field is left out. An empty required field becomes null if the schema allows that.
    if (isEmpty(field) && (!isRequired || isNullable)) return isRequired ? null : undefined
    if (kind === 'object')
      return Object.fromEntries(
        field.fields
          .map(field => [keyOf(field), readField(field)])
          .filter(([, value]) => value !== undefined),
      )
    if (isEmpty(field)) return void problems.set(id, 'This is required.')
    try {
      return PARSERS[kind](texts[id]!)
    } catch (error) {
      isMalformed = true
      return void problems.set(id, (error as Error).message)
    }
  }
  const value = readField(form)
  for (const error of errorsOf(unescaped(value))) {
    const field = innermost(form, error.instanceLocation)
    // A missing field has its own message.
    if (problems.has(field.id) || (error.keyword === 'required' && field.kind === 'object')) continue
    problems.set(field.id, messageOf(error, field))
  }
  return { value, problems, isMalformed }
}

function innermost(field: Field, location: string): Field {
  const inner = field.fields.find(({ id }) => location === id || location.startsWith(`${id}/`))
  return inner === undefined ? field : innermost(inner, location)
}

function messageOf({ keyword, error, instanceLocation }: OutputUnit, { id, kind, schema }: Field): string {
  // `limit` is what the violated keyword demands: 3 for `minimum: 3`, or `'integer'` for `type: 'integer'`.
  const limit = schema[keyword]
  const messages: Record<string, string> = {
    minimum: `Enter at least ${limit}.`,
    maximum: `Enter at most ${limit}.`,
    exclusiveMinimum: `Enter more than ${limit}.`,
    exclusiveMaximum: `Enter less than ${limit}.`,
    minLength: `Enter at least ${limit} characters.`,
    maxLength: `Enter at most ${limit} characters.`,
    format: `Enter a valid ${limit}.`,
    pattern: `This must match ${limit}`,
    ...(limit === 'integer' && { type: 'Enter an integer.' }),
  }
  if (kind !== 'json' && limit !== undefined && keyword in messages) return messages[keyword]!
  // Otherwise the validator's own message is shown, after the path of the faulty part within the field, if any.
  const within = decodeURI(instanceLocation.slice(id.length + 1)).replaceAll('/', '.')
  return `${within === '' ? '' : `${within}: `}${error.replace(/^Instance/, 'The value')}`
}

/** A value of the right shape, to show in an empty JSON field. */
export function exampleOf(given: unknown, root: JsonSchema | undefined, depth = 0): unknown {
  const { schema } = plainSchema(given, (root ?? {}) as Schema)
  const inner = (part: unknown) => exampleOf(part, root, depth + 1)
  if (depth > DEPTH_MAX) return null
  if ('const' in schema || schema.enum !== undefined) return schema.const ?? schema.enum?.[0]
  if (schema[TAG_KEYWORD] !== undefined) return { [`$${schema[TAG_KEYWORD]}`]: '…' }
  if (schema.type === 'array') return [inner(schema.items)]
  if (schema.type === 'string') return '…'
  if (schema.type === 'boolean') return true
  if (schema.type === 'number' || schema.type === 'integer') return 0
  const first = (schema.anyOf ?? schema.oneOf)?.[0]
  if (first !== undefined) return inner(first)
  return Object.fromEntries(Object.entries(schema.properties ?? {}).map(([key, part]) => [key, inner(part)]))
}
