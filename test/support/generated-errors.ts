/** Generates errors, each with what must arrive of it by the rules of docs/reference/errors.md. Shares no code with the product. */
import * as fc from 'fast-check'

/** `kept` is undefined for a value that is left out. */
export interface Generated<Thrown = unknown> {
  readonly thrown: Thrown
  readonly kept: unknown
}

type Field = readonly [name: string, value: Generated]

const same = (value: unknown): Generated => ({ thrown: value, kept: value })
const lost = (value: unknown): Generated => ({ thrown: value, kept: undefined })

/** Ordinary names; names with a meaning in errors, reports and replies; and names that only resemble those of credentials. */
const NAMES =
  `status statusCode amount reason retry retryable fields type error data actorId path kind value class 0 $date
  options client command raw csvHeaders sortKey pageToken paidToken preAuth authorizationId author secretary`.split(
    /\s+/,
  )
const STANDARD_NAMES = ['name', 'message', 'code', 'details', 'cause', 'errors', 'stack']
const CREDENTIAL_NAMES = ['password', 'client_secret', 'x-api-key', 'accessToken', 'authorization', 'cookie']

const name = fc.oneof(
  { weight: 3, arbitrary: fc.constantFrom(...NAMES) },
  fc.stringMatching(/^_[q-z .$é-]{0,3}$/),
)
const innerName = fc.oneof(name, fc.constantFrom(...STANDARD_NAMES, 'toString', '__proto__'))
const text = fc.constantFrom('declined', '402', 'é\ud800', 'https://a.test/?sortKey=a&pageToken=b')
const scalar = fc.oneof(text, fc.double(), fc.boolean(), fc.bigInt())
const builtIn = fc.constantFrom<unknown>(new Date(5), /a+/g, new Uint8Array([1, 2]), new Set([1n]))
const unstorable = fc.constantFrom<unknown>(() => {}, Symbol('s'), new URL('https://a.test'), new WeakMap())

function objectOf(fields: readonly Field[]): Generated<object> {
  const unique = [...new Map(fields)]
  return {
    thrown: Object.fromEntries(unique.map(([key, { thrown }]) => [key, thrown])),
    kept: Object.fromEntries(unique.flatMap(([key, { kept }]) => (kept === undefined ? [] : [[key, kept]]))),
  }
}

function mapOf(fields: readonly Field[]): Generated {
  const { thrown, kept } = objectOf(fields)
  return { thrown: new Map(Object.entries(thrown)), kept: new Map(Object.entries(kept as object)) }
}

function listOf(items: readonly Generated[]): Generated {
  return { thrown: items.map(one => one.thrown), kept: items.map(one => one.kept) }
}

const few = <Item>(item: fc.Arbitrary<Item>) => fc.array(item, { maxLength: 3 })
const credential = (keep: typeof same) => fc.tuple(fc.constantFrom(...CREDENTIAL_NAMES), text.map(keep))

/** A value that can be stored as a whole, with credentials. */
const storable: fc.Memo<Generated> = fc.memo(depth => {
  const leaf = fc.oneof(scalar, builtIn, fc.constant(null)).map(same)
  return depth <= 1 ? leaf : fc.oneof(leaf, storableObject(depth), few(storable(depth - 1)).map(listOf))
})

function storableObject(depth: number): fc.Arbitrary<Generated> {
  return few(fc.oneof(fc.tuple(innerName, storable(depth - 1)), credential(same))).map(objectOf)
}

/** The value of a field. */
const mixed: fc.Memo<Generated> = fc.memo(depth => {
  const leaf = fc.oneof(storable(1), storable(1), unstorable.map(lost))
  if (depth <= 1) return leaf
  const fields = fieldsOf(innerName, depth - 1)
  const inner = error(1)
    .filter(({ thrown }) => thrown instanceof Error)
    .map(({ thrown, kept }) => ({ thrown, kept: withoutCredentials(kept) }))
  return fc.oneof(leaf, fields.map(objectOf), fields.map(mapOf), few(mixed(depth - 1)).map(listOf), inner)
})

/** In a field, the details of an error are data like any other. */
function withoutCredentials(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutCredentials)
  if (typeof value !== 'object' || value === null || Object.getPrototypeOf(value) !== Object.prototype)
    return value
  const fields = Object.entries(value).filter(([key]) => !CREDENTIAL_NAMES.includes(key))
  return Object.fromEntries(fields.map(([key, field]) => [key, withoutCredentials(field)]))
}

function fieldsOf(names: fc.Arbitrary<string>, depth: number): fc.Arbitrary<Field[]> {
  return few(fc.oneof({ weight: 4, arbitrary: fc.tuple(names, mixed(depth)) }, credential(lost)))
}

/** `details`, or an object as `code` or `errors`: whole, or with a part that cannot be stored. */
function wholeOrParts(depth: number): fc.Arbitrary<Generated> {
  const parts = fc
    .tuple(fieldsOf(innerName, depth), unstorable)
    .map(([fields, bad]) => objectOf([['first', same(1)], ...fields, ['bad', lost(bad)]]))
  return fc.oneof(storableObject(depth + 1), parts)
}

function standardFields(depth: number): fc.Arbitrary<Record<string, Generated>> {
  const asText = (value: unknown): Generated => ({ thrown: value, kept: JSON.stringify(value) })
  const other = fc.oneof(wholeOrParts(depth), fc.oneof(fc.boolean(), fc.bigInt(), builtIn).map(same))
  const none = fc.oneof(fc.constant(null), unstorable).map(lost)
  const inner = fc.oneof(
    text.map(message => ({ thrown: message, kept: { name: 'Error', message } })),
    fc.constant({ thrown: [1n], kept: { name: 'Error', message: 'an instance of Array', details: [1n] } }),
    ...(depth > 1 ? [{ weight: 4, arbitrary: error(depth - 1) }] : []),
  )
  return fc.record(
    {
      name: fc.oneof(text.map(same), fc.constantFrom(404, { en: 'Declined' }).map(asText)),
      code: fc.oneof(text.map(same), fc.integer().map(asText), other, none),
      details: fc.oneof(other, storable(2)),
      cause: fc.oneof({ weight: 4, arbitrary: inner }, fc.constant(lost(null))),
      errors: fc.oneof(fc.array(inner, { maxLength: 2 }).map(listOf), text.map(same), other, none),
    },
    { requiredKeys: [] },
  )
}

/** An `Error`, or an object that is thrown in its place. Its depth keeps it within the limits. */
const error: fc.Memo<Generated<object>> = fc.memo(depth =>
  fc
    .tuple(text, standardFields(depth), fieldsOf(name, depth), fc.boolean())
    .map(([message, standard, own, isError]) => {
      const { thrown, kept } = objectOf([['message', same(message)], ...Object.entries(standard), ...own])
      return {
        thrown: isError ? Object.assign(new Error(), thrown) : thrown,
        kept: { name: 'Error', ...(kept as object) },
      }
    }),
)

export const generatedError: fc.Arbitrary<Generated<object>> = error(3)

/** A value with each `Error` in it as an object of its fields, to compare it with `kept`. */
export function fieldsIn(value: unknown): unknown {
  if (!(value instanceof Error)) return value
  // Only the errors that are passed to users' code have `errorClasses`.
  const { name, message, cause, errors } = value as AggregateError
  const { errorClasses: _, ...fields } = value as Error & { errorClasses?: unknown }
  return {
    ...fields,
    name,
    message,
    ...(cause !== undefined && { cause: fieldsIn(cause) }),
    ...(Array.isArray(errors) && { errors: errors.map(fieldsIn) }),
  }
}
