/**
 * Refuses values that are small in memory and huge as a tree: an object that is referenced again and again, or an array with a huge index.
 * Encoding or copying one would block the process, long before its size could be compared with a limit.
 *
 * The check takes time in proportion to the memory of the value. Only values that have already turned out to be large are checked.
 */
import { UnserialisableError } from '../errors/errors.ts'
import { prototypeHere } from '../util/objects.ts'
import { itemsOf, SharedList } from '../util/shared-list.ts'
import { dismantle } from './special.ts'

/** Values that are repeated, or are holes. Each takes a byte or more, so this many do not fit into a record of the default size. */
const REPEATED_VALUES_MAX = 4 * 1024 * 1024
/** Strings have no identity, so only their sum shows that one is repeated. */
const BYTES_MAX = 256 * 1024 * 1024
/** Smaller parts are counted again instead of remembered. */
const REMEMBERED_VALUES_MIN = 8

/**
 * Adds up the size of a value as a tree. Unless an object is small, it is walked once, and its size is remembered in
 * `sizes`. Wherever the object occurs again, that size is added, and its values also count as `repeated`.
 * @param levels once a part lies deeper than this, no further object is walked. The caller refuses such a value, and
 * thereby also a cycle.
 * @throws UnserialisableError
 */
export function assertTreeFits(root: unknown, levels: number): void {
  const sizes = new Map<object, { readonly values: number; readonly bytes: number }>()
  let [values, repeated, bytes] = [0, 0, 0]
  let isTooDeep = false

  function add(moreValues: number, moreBytes: number, isRepeated: boolean): void {
    values += moreValues
    bytes += moreBytes
    if (isRepeated) repeated += moreValues
    if (repeated > REPEATED_VALUES_MAX)
      refuse(`more than ${REPEATED_VALUES_MAX} values in objects that occur repeatedly or in holes of arrays`)
    if (bytes > BYTES_MAX) refuse(`more than ${BYTES_MAX} bytes`)
  }

  function visit(value: unknown, depth: number): void {
    if (typeof value === 'string') return add(1, 1 + value.length, false)
    if (typeof value !== 'object' || value === null || value instanceof Blob) return add(1, 1, false)
    if (ArrayBuffer.isView(value)) return add(1, value.byteLength, false)
    const known = sizes.get(value)
    if (known !== undefined) return add(known.values, known.bytes, true)
    isTooDeep ||= depth > levels
    if (isTooDeep) return
    const [valuesBefore, bytesBefore] = [values, bytes]
    add(1, 1, false)
    visitParts(value, depth + 1)
    if (values - valuesBefore >= REMEMBERED_VALUES_MIN)
      sizes.set(value, { values: values - valuesBefore, bytes: bytes - bytesBefore })
  }

  function visitParts(value: object, depth: number): void {
    const items = value instanceof SharedList ? itemsOf(value) : value
    if (Array.isArray(items)) {
      if (items.length > BYTES_MAX) refuse(`an array of length ${items.length}`)
      for (let index = 0; index < items.length; index++)
        if (index in items) visit(items[index], depth)
        else add(1, 1, true)
    } else if (prototypeHere(value) === Object.prototype)
      for (const key of Object.keys(value)) {
        bytes += key.length
        visit((value as Record<string, unknown>)[key], depth)
      }
    else visit(dismantle(value)?.parts, depth)
  }

  visit(root, 0)
}

function refuse(content: string): never {
  throw new UnserialisableError('', `too large (it has ${content})`)
}
