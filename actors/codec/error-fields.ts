/**
 * Which of an error's own fields are kept. HTTP clients and drivers attach the request, the response and their configuration, which hold
 * credentials. Those are left out at every depth, by their names, and so is each part that cannot be stored.
 *
 * Invariant: what has passed once passes again unchanged.
 */
import { prototypeHere, setOwn } from '../util/objects.js'
import { isOpaque } from './classes.js'

/** The names are compared without separators. Numbers and booleans are always kept. */
const CONFIDENTIAL =
  /headers$|cookie|^(x|o|basic|http|proxy)?auth(orization)?$|auth(orization)?header$|password|passwd|passphrase|secret(?!ar)|credential|(api|access|private)key|(access|refresh|^x?id|auth|api|bearer|session|security)token|^(request|response)body|canonicalrequest|stringtosign|^(sql|spawnargs)$/i
/** As in `googleIdToken`, but not in `paidToken`. */
const ID_TOKEN = /(Id|ID|[-_]id)[-_]?[Tt]oken/
/** Left out if they are objects: a text under such a name is usually the application's own. */
const EXCHANGE = /^\$?(request|response|req|res|socket)$/i

/** Applications use these names too, so they are left out only of a client's error. */
const CLIENT_VALUE = /token\d*$|signature|auth$|authorization|header$|^parameters$/i
const CLIENT_OBJECT = /^(config|options|raw|agent|client|connection|command|timings)$/i
/** A field that makes such an object a client's, and one that makes an error a client's. */
const OF_REQUEST = ['url', 'uri', 'baseURL', 'headers', 'host', 'hostname', 'connectionString', 'args']
const OF_CLIENT = /headers$|^(requestBodyValues|sql|driverError|\$metadata)$/i

function isObject(value: unknown): value is object {
  try {
    return typeof value === 'object' && value !== null && !Array.isArray(value)
  } catch {
    // A revoked proxy.
    return false
  }
}

/** Whether a client or a driver has attached something to the object. */
export function isOfClient(object: object): boolean {
  return Object.keys(object).some(name => OF_CLIENT.test(name) || isAttached(name, read(object, name)))
}

function isAttached(name: string, value: unknown): boolean {
  if (!isObject(value)) return false
  return (
    EXCHANGE.test(name) ||
    (CLIENT_OBJECT.test(name) && OF_REQUEST.some(one => read(value, one) !== undefined))
  )
}

export function isWithheld(name: string, value: unknown, isInClient: boolean): boolean {
  if (typeof value === 'number' || typeof value === 'boolean') return false
  const joined = name.replace(/[-_]/g, '')
  if (CONFIDENTIAL.test(joined) || ID_TOKEN.test(name)) return true
  if (isObject(value) && (name === 'config' || EXCHANGE.test(name))) return true
  return isInClient && (CLIENT_VALUE.test(joined) || (isObject(value) && CLIENT_OBJECT.test(name)))
}

const URL_PASSWORD = /(:\/\/[^\s/?#:@]{0,256}:)[^\s/?#]{1,1024}@/g
const URL_CREDENTIAL =
  /([?&](?:[\w.-]{0,40}(?:key|token|secret|password|signature|credential)|sig|auth)=)[^\s&#"')]+/gi

/** Hides the passwords in URLs, and query parameters that are named as credentials. */
export function withoutUrlSecrets(text: string): string {
  return text.replace(URL_PASSWORD, '$1[redacted]@').replace(URL_CREDENTIAL, '$1[redacted]')
}

const FIELD_DEPTH_MAX = 16

/** What a search through the fields of one error, with its causes, shares. */
export interface FieldSearch {
  /** How many more values may be visited. */
  values: number
  /** Whether the error is a client's. */
  readonly isInClient: boolean
  /** For what is neither plain data nor a primitive: its storable form, or undefined. */
  special(value: unknown): unknown
}

/** A copy without what is withheld or cannot be stored. Undefined if nothing remains, or if it has too many values. */
export function keptPart(value: unknown, search: FieldSearch): unknown {
  const kept = copyOf(value, search, [])
  return search.values < 0 ? undefined : kept
}

function copyOf(value: unknown, search: FieldSearch, parents: readonly object[]): unknown {
  if (--search.values < 0) return undefined
  if (typeof value === 'string') return withoutUrlSecrets(value)
  if (value === null || value === undefined || typeof value === 'number' || typeof value === 'boolean')
    return value
  try {
    if (!Array.isArray(value) && !isPlainObject(value)) return search.special(value)
    if (parents.length >= FIELD_DEPTH_MAX || parents.includes(value)) return undefined
    const path = [...parents, value]
    if (Array.isArray(value)) {
      search.values = value.length > search.values ? -1 : search.values
      return search.values < 0 ? undefined : Array.from(value, item => copyOf(item, search, path))
    }
    const copy = {}
    for (const [name, field] of fieldsOf(value, search.isInClient || isOfClient(value))) {
      const kept = copyOf(field, search, path)
      if (kept !== undefined) setOwn(copy, name, kept)
    }
    return copy
  } catch {
    // A revoked proxy, or one that throws.
    return undefined
  }
}

/** The own enumerable fields that are not withheld. */
export function fieldsOf(object: object, isInClient = isOfClient(object)): [string, unknown][] {
  return Object.keys(object)
    .map((name): [string, unknown] => [name, read(object, name)])
    .filter(([name, value]) => !isWithheld(name, value, isInClient))
}

export function isPlainObject(value: unknown): value is object {
  if (typeof value !== 'object' || value === null) return false
  const prototype = prototypeHere(value)
  return prototype === Object.prototype || (prototype === null && !isOpaque(value))
}

/** Reads a property of an object that may throw. */
export function read(from: object, key: string): unknown {
  try {
    return (from as Record<string, unknown>)[key]
  } catch {
    return undefined
  }
}
