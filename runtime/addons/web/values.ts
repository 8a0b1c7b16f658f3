/**
 * Writes and reads the tagged JSON of actors/codec/ without `Buffer` and MessagePack. A property test checks that the
 * two implementations agree.
 */

import { type BuiltInType, decodeBuiltIn, isBuiltInType } from '#actors/codec/built-in-classes.ts'
import { decodeInstance, encodeInstance, opaqueEntries } from '#actors/codec/classes.ts'
import { withDefinedClass } from '#actors/codec/error-class.ts'
import { UnserialisableError } from '#actors/errors/errors.ts'
import { Reference } from '#actors/model/address.ts'
import { isError, prototypeHere, setOwn } from '#actors/util/objects.ts'

export type Fields = Readonly<Record<string, unknown>>
type Entries = [string, unknown][]

/** The reference to a stored blob. */
export interface BlobJson {
  readonly $blob: string
  readonly size: number
  readonly type: string
}

const ERRORS = [EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError]
const ARRAYS = [
  Int8Array,
  Uint8ClampedArray,
  Int16Array,
  Uint16Array,
  Int32Array,
  Uint32Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
]

/** References to actors and stored blobs are sent as they were received. */
const references = new WeakMap<object, Fields>()

/**
 * A copy for `JSON.stringify`.
 * @param newBlob returns what is written for a blob that is not stored yet
 * @throws UnserialisableError
 */
export function tagged(root: unknown, newBlob?: (blob: Blob) => object): unknown {
  const parents = new Set<object>()
  const write = (value: unknown, path: string): unknown => {
    if (value === undefined) return { $undefined: true }
    if (typeof value === 'bigint') return { $bigint: String(value) }
    if (Object.is(value, -0)) return { $number: '-0' }
    if (typeof value === 'number' && !Number.isFinite(value)) return { $number: String(value) }
    if (typeof value === 'function' || typeof value === 'symbol')
      throw new UnserialisableError(path, `a ${typeof value}`)
    if (typeof value !== 'object' || value === null) return value
    if (parents.has(value)) throw new UnserialisableError(path, 'a part of itself (a cycle)')
    parents.add(value)
    const written = references.get(value) ?? writeObject(value, path)
    parents.delete(value)
    return written
  }
  const writeObject = (value: object, path: string): unknown => {
    const prototype = prototypeHere(value)
    if (prototype === Array.prototype)
      return Array.from(value as unknown[], (item, index) => write(item, `${path}[${index}]`))
    if (prototype === Object.prototype)
      return Object.fromEntries(
        Object.entries(value).map(([key, item]) => [
          key.startsWith('$') ? `$${key}` : key,
          write(item, path === '' ? key : `${path}.${key}`),
        ]),
      )
    const [tag, parts] = partsOf(value, prototype) ?? []
    if (tag !== undefined) return { [`$${tag}`]: write(parts, path) }
    if (value instanceof Blob && newBlob !== undefined) return newBlob(value)
    throw new UnserialisableError(path, `an instance of ${value.constructor?.name}`)
  }
  return write(root, '')
}

/**
 * Returns the tag and the contents with which an object is written, such as `['set', [1, 2]]` for `{ $set: [1, 2] }`,
 * or undefined for an unsupported kind. The tag `bare` stands for an object without a prototype. An instance of a class
 * from `defineClass` is written as such an object too, with the class's name and the encoded value as its entries.
 */
function partsOf(value: object, prototype: object | null): [tag: string, parts: unknown] | undefined {
  if (prototype === null) return ['bare', Object.entries(value)]
  if (prototype === prototypeHere(new Date(0)))
    return ['date', Number.isNaN((value as Date).getTime()) ? 'invalid' : (value as Date).toISOString()]
  if (prototype === Map.prototype) return ['map', [...(value as Map<unknown, unknown>)]]
  if (prototype === Set.prototype) return ['set', [...(value as Set<unknown>)]]
  if (prototype === RegExp.prototype) return ['regexp', [(value as RegExp).source, (value as RegExp).flags]]
  if (prototype === ArrayBuffer.prototype)
    return ['arraybuffer', base64Of(new Uint8Array(value as ArrayBuffer))]
  if (prototype === Uint8Array.prototype) return ['bytes', base64Of(value as Uint8Array)]
  if (prototype === nodeBuffer()?.prototype) return ['buffer', base64Of(value as Uint8Array)]
  const array = ARRAYS.find(type => type.prototype === prototype)
  if (array !== undefined) return [array.name, base64Of(value as ArrayBufferView)]
  const instance = encodeInstance(value)
  if (instance !== undefined) return ['bare', instance]
  if (!isError(value)) return undefined
  const parts = {
    name: String(value.name),
    message: String(value.message),
    ...(Object.hasOwn(value, 'cause') && { cause: value.cause }),
    ...(value instanceof AggregateError && { errors: value.errors }),
  }
  return [
    'error',
    {
      ...parts,
      fields: Object.entries(value).filter(([key]) => !Object.hasOwn(parts, key) && key !== 'stack'),
    },
  ]
}

/**
 * Returns Node's `Buffer`, if there is one. It is looked up by name so that no bundler adds a polyfill. Without it, a
 * `Buffer` arrives as a `Uint8Array`.
 */
function nodeBuffer(): typeof Buffer | undefined {
  return Reflect.get(globalThis, 'Buffer')
}

function base64Of({ buffer, byteOffset, byteLength }: ArrayBufferView): string {
  return btoa(
    Array.from(new Uint8Array(buffer, byteOffset, byteLength), byte => String.fromCharCode(byte)).join(''),
  )
}

/** The value that parsed JSON stands for. */
export function revived(json: unknown, blobOf: (reference: BlobJson) => Blob): unknown {
  if (typeof json !== 'object' || json === null) return json
  if (Array.isArray(json)) return json.map(item => revived(item, blobOf))
  const fields = json as Fields
  // A key with a single `$` is a tag. The application's own keys that begin with `$` arrive with a second `$`, which is
  // removed here.
  const tag = Object.keys(fields).find(key => /^\$(?!\$)/.test(key))
  if (tag === undefined)
    return Object.fromEntries(
      Object.entries(fields).map(([key, item]) => [key.replace(/^\$/, ''), revived(item, blobOf)]),
    )
  if (tag === '$class')
    return assembled('bare', opaqueEntries(String(fields.$class), revived(fields.value, blobOf)))
  if (tag !== '$blob' && tag !== '$ref') return assembled(tag.slice(1), revived(fields[tag], blobOf))
  const reference =
    tag === '$blob'
      ? blobOf(json as BlobJson)
      : new Reference(fields.$ref as string, fields.instance as string | undefined)
  references.set(reference, fields)
  return reference
}

function assembled(kind: string, parts: unknown): unknown {
  if (isBuiltInType(kind)) return builtIn(kind, parts as string)
  switch (kind) {
    case 'undefined':
      return undefined
    case 'number':
      return Number(parts)
    case 'bigint':
      return BigInt(parts as string)
    case 'date':
      return new Date(parts as string)
    case 'map':
      return new Map(parts as Entries)
    case 'set':
      return new Set(parts as unknown[])
    case 'regexp':
      return new RegExp(...(parts as [string, string]))
    case 'bare':
      return decodeInstance(parts) ?? Object.setPrototypeOf(Object.fromEntries(parts as Entries), null)
    case 'error':
      return errorWith(parts as Fields, (parts as Fields).fields as Entries)
    default:
      return binary(kind, bytesOf(parts as string))
  }
}

/** A browser that lacks the class gets a Temporal value as its ISO string, and a `Float16Array` as its bytes. */
function builtIn(type: BuiltInType, text: string): unknown {
  const encoded = type === 'Float16Array' ? bytesOf(text) : text
  return decodeBuiltIn(type, encoded) ?? encoded
}

function bytesOf(base64: string): Uint8Array<ArrayBuffer> {
  return Uint8Array.from(atob(base64), char => char.charCodeAt(0))
}

function binary(kind: string, bytes: Uint8Array<ArrayBuffer>): unknown {
  if (kind === 'bytes') return bytes
  if (kind === 'buffer') return nodeBuffer()?.from(bytes) ?? bytes
  if (kind === 'arraybuffer') return bytes.buffer
  const Type = ARRAYS.find(({ name }) => name === kind)
  if (Type === undefined) throw new TypeError(`cannot read a value of kind '${kind}': upgrade perdure/client`)
  return new Type(bytes.buffer)
}

function errorWith(parts: Fields, fields: Entries): Error {
  const options = 'cause' in parts ? { cause: parts.cause } : undefined
  const message = String(parts.message)
  const Type = ERRORS.find(({ name }) => name === parts.name) ?? Error
  const error = Array.isArray(parts.errors)
    ? new AggregateError(parts.errors, message, options)
    : new Type(message, options)
  Object.defineProperty(error, 'name', { value: parts.name, writable: true, configurable: true })
  for (const [key, value] of fields) setOwn(error, key, value)
  return withDefinedClass(error)
}

/** Restores an error from the plain form in which it is the cause of a failure. */
export function causeOf(value: unknown): Error {
  if (value instanceof Error) return value
  const { name = 'Error', message = value, cause, errors, ...fields } = Object(value)
  const inner = Array.isArray(errors) ? errors.map(causeOf) : undefined
  return errorWith(
    { name, message, errors: inner, ...(cause !== undefined && { cause: causeOf(cause) }) },
    typeof value === 'object' ? Object.entries(fields) : [],
  )
}
