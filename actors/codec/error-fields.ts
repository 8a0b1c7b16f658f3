/**
 * Decides which parts of an error's fields are stored. An error from an HTTP client or a database driver often has the
 * whole request attached, with its headers and passwords. So everything storable is kept, except credentials and such
 * attachments, which are called withheld. docs/reference/errors.md lists the same names.
 *
 * Invariant: filtering a value a second time changes nothing.
 */
import { prototypeHere, setOwn } from '../util/objects.ts'
import { isOpaque, opaqueFormOf } from './classes.ts'

// These patterns match the result of `wordsOf`.
const CREDENTIAL = [
  /(password|passwd|passphrase|secret|credential|cookie)s?\b/,
  /(api|access|private) ?keys?\b/,
  /(access|refresh|\bid|auth|api|bearer|session|security|private) ?tokens?\b/,
  /^((x|o|basic|http|proxy) ?)?auth(orization)?$|auth(orization)? ?header$/,
]
/** Names of fields that hold what a client or a driver has sent or received. */
const EXCHANGE =
  /^((request|response|req|res|raw|http) ?)?headers$|^(request|response) body|^(canonical request|string to sign|sql$|spawnargs$)/
/**
 * Names that are withheld only if their value is an object. A string under such a name is usually the application's
 * own.
 */
const EXCHANGE_OBJECT = /^(request|response|req|res|config|socket)$/
/** Names that are withheld only if their value is an object with one of `REQUEST_FIELDS`. */
const SETTINGS_OBJECT = /^(options|raw|agent|client|connection|command)$/
const REQUEST_FIELDS = ['url', 'uri', 'baseURL', 'headers', 'host', 'hostname', 'connectionString', 'args']
/** Names that count as credentials only in a client's error, since applications use these names too. */
const CLIENT_CREDENTIAL = /^(token( \d+)?|header|parameters)$|signature/
/**
 * Names that count as credentials only in the query of a URL. There, every token is taken for a secret, except those
 * for paging, such as `pageToken`.
 */
const URL_CREDENTIAL =
  /^((app|auth|client|consumer|license|subscription|user) ?)?key$|^sig$|(?<!(page|next|continuation) ?)token$/

/** `x-api-key`, `xApiKey` and `X_API_KEY` all become `x api key`. */
function wordsOf(name: string): string {
  return name
    .replace(/(?<=[a-z])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])|(?<=[A-Za-z])(?=\d)|[^A-Za-z\d]+/g, ' ')
    .trim()
    .toLowerCase()
}

function isCredential(words: string, isInClient: boolean): boolean {
  return CREDENTIAL.some(pattern => pattern.test(words)) || (isInClient && CLIENT_CREDENTIAL.test(words))
}

function isAttached(words: string, value: unknown): boolean {
  if (EXCHANGE.test(words)) return true
  if (!isObject(value)) return false
  if (EXCHANGE_OBJECT.test(words)) return true
  return SETTINGS_OBJECT.test(words) && REQUEST_FIELDS.some(field => read(value, field) !== undefined)
}

function isObject(value: unknown): value is object {
  try {
    return typeof value === 'object' && value !== null && !Array.isArray(value)
  } catch {
    // A revoked proxy.
    return false
  }
}

/**
 * Returns whether the object comes from an HTTP client or a database driver, because it has one of their attachments.
 * The AWS SDK is recognized by `$metadata` and TypeORM by `driverError`, although those two fields are kept.
 */
export function isOfClient(object: object): boolean {
  return Object.keys(object).some(
    name => name === '$metadata' || name === 'driverError' || isAttached(wordsOf(name), read(object, name)),
  )
}

/**
 * Returns whether a field must be left out, because it is a credential or a client has attached it.
 * @param isInClient whether the field lies within an object of an HTTP client or a driver (`isOfClient`), where more
 * names count as credentials
 */
export function isWithheld(name: string, value: unknown, isInClient: boolean): boolean {
  if (typeof value === 'number' || typeof value === 'boolean' || value === null) return false
  const words = wordsOf(name)
  return isCredential(words, isInClient) || isAttached(words, value)
}

const URL_PASSWORD = /(:\/\/[^\s/?#:@]{0,256}:)[^\s/?#]{1,1024}@/g
const URL_PARAMETER = /([?&])([\w.-]{1,64})=([^\s&#"')]+)/g

/** Hides the passwords in URLs, and query parameters that are named as credentials. */
export function withoutUrlSecrets(text: string): string {
  return withoutSecretParameters(text.replace(URL_PASSWORD, '$1[redacted]@'), 0)
}

/**
 * Hides the secret query parameters in a text. It recurses, since a parameter may hold another URL, as in a redirect.
 */
function withoutSecretParameters(text: string, depth: number): string {
  return text.replace(URL_PARAMETER, (_, separator: string, name: string, value: string) => {
    const words = wordsOf(name)
    // A URL is checked as strictly as a client's error. A value that is nested too deeply to check is hidden whole.
    const isSecret = isCredential(words, true) || URL_CREDENTIAL.test(words) || depth >= FIELD_DEPTH_MAX
    return `${separator}${name}=${isSecret ? '[redacted]' : withoutSecretParameters(value, depth + 1)}`
  })
}

const FIELD_DEPTH_MAX = 16

/** The state that is shared while the fields of one error and its causes are copied. */
export interface FieldSearch {
  /** How many more values may be visited. Once it is negative, the search ends and the whole field is left out. */
  values: number
  /** Whether the error comes from an HTTP client or a database driver (`isOfClient`). */
  readonly isInClient: boolean
  /** For what is neither plain data nor a primitive: its storable form, or undefined. */
  special(value: unknown): unknown
}

/**
 * Copies a value without the parts that are withheld or cannot be stored. Returns undefined if nothing remains, or if
 * the value has too many parts.
 */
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
    if (!isCollection(value) && !isPlainObject(value)) return search.special(value)
    if (parents.length >= FIELD_DEPTH_MAX || parents.includes(value)) return undefined
    const path = [...parents, value]
    const inner = (part: unknown) => copyOf(part, search, path)
    if (isCollection(value)) return copyOfCollection(value, search, inner)
    const copy = Object.getPrototypeOf(value) === null ? Object.create(null) : {}
    for (const [name, field] of fieldsOf(value, search.isInClient || isOfClient(value))) {
      const kept = inner(field)
      if (kept !== undefined) setOwn(copy, name, kept)
    }
    return copy
  } catch {
    // A revoked proxy, or one that throws.
    return undefined
  }
}

type Collection = unknown[] | Set<unknown> | Map<unknown, unknown>

function isCollection(value: unknown): value is Collection {
  if (typeof value !== 'object' || value === null) return false
  const prototype = prototypeHere(value)
  return Array.isArray(value) || prototype === Set.prototype || prototype === Map.prototype
}

/**
 * Copies the kept items of a collection. Array items keep their indexes, and a map's keys are checked like field names.
 */
function copyOfCollection(
  value: Collection,
  search: FieldSearch,
  inner: (part: unknown) => unknown,
): unknown {
  // A collection with more items than may still be visited ends the search at once.
  if ((Array.isArray(value) ? value.length : value.size) > search.values) search.values = -1
  if (search.values < 0) return undefined
  if (Array.isArray(value)) return Array.from(value, inner)
  if (prototypeHere(value) === Set.prototype)
    return new Set(Array.from(value as Set<unknown>, inner).filter(item => item !== undefined))
  const entries = [...(value as Map<unknown, unknown>)]
    .filter(([key, item]) => typeof key !== 'string' || !isWithheld(key, item, search.isInClient))
    .map(([key, item]) => [inner(key), inner(item)] as const)
  return new Map(entries.filter(entry => !entry.includes(undefined)))
}

/**
 * Removes what is withheld from the errors of clients within a value. Everything else stays, as do errors of defined classes.
 * @param copy a restored value that nobody else has
 */
export function withholdInClientErrors(copy: unknown): void {
  if (isCollection(copy)) copy.forEach(withholdInClientErrors)
  else if (isPlainObject(copy)) Object.values(copy).forEach(withholdInClientErrors)
  else if (copy instanceof Error && opaqueFormOf(copy) === undefined) {
    // Any error may hold a client's error. `cause` and `errors` are named because they are usually not enumerable.
    withholdInClientErrors(Object.values({ ...copy, cause: copy.cause, errors: read(copy, 'errors') }))
    if (!isOfClient(copy)) return
    // The value is known to be storable, so this search has no limit, and keeps special values as they are.
    const search = { values: Number.POSITIVE_INFINITY, isInClient: true, special: (value: unknown) => value }
    const kept = fieldsOf(copy).map(([name, field]) => [name, keptPart(field, search)] as const)
    for (const name of Object.keys(copy)) Reflect.deleteProperty(copy, name)
    for (const [name, field] of kept) setOwn(copy, name, field)
    copy.message = withoutUrlSecrets(copy.message)
    copy.stack = withoutUrlSecrets(String(copy.stack))
  }
}

/** The own enumerable fields that are not withheld. */
export function fieldsOf(object: object, isInClient = isOfClient(object)): [string, unknown][] {
  return Object.keys(object)
    .map((name): [string, unknown] => [name, read(object, name)])
    .filter(([name, value]) => !isWithheld(name, value, isInClient))
}

export function isPlainObject(value: unknown): value is Record<string, unknown> {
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

/**
 * Returns the two errors of a `SuppressedError`, which `using` throws if a disposal fails after an error. They are not
 * enumerable. The name is compared, since a build for an older target may bring a class of its own.
 */
export function suppressedPairOf(error: object): { error: unknown; suppressed: unknown } | undefined {
  if (read(error, 'name') !== 'SuppressedError') return undefined
  return { error: read(error, 'error'), suppressed: read(error, 'suppressed') }
}
