/** Holds incremental encoding and lazy decoding to `encode` and `decode`, over random histories of a state. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runInNewContext } from 'node:vm'
import * as fc from 'fast-check'
import { decode, encode, toJson } from '#actors/codec/codec.ts'
import { type Encoding, encodeAfter } from '#actors/codec/incremental.ts'
import { decodeLazily } from '#actors/codec/lazy-context.ts'
import { Reference } from '#actors/model/address.ts'
import { setOwn } from '#actors/util/objects.ts'
import { fewRuns, isSoak } from '#test/support/effort.ts'

type Fields = Record<string, unknown>

const NUMBERS = [0, 0, 0, 1, 127, 128, 65_536, 2 ** 32, 0.5, -0.5, Number.NaN, Number.NEGATIVE_INFINITY]
const NEGATIVES = [1, 32, 33, 128, 129, 32_768, 32_769, 2 ** 31, 2 ** 31 + 1].map(n => -n)
const TEXTS = ['', 'a', 'context', 'é'.repeat(16), '😀'.repeat(64), '\uFEFF'.padEnd(600)]
const PLAIN = [...NUMBERS, ...NEGATIVES, ...TEXTS, true, false, null, undefined]
const KEYS = [
  ...'abcdefghijklmnop',
  '',
  '0',
  '7',
  '_id',
  'é',
  'constructor',
  'toJSON',
  'length',
  'k'.repeat(40),
]
const foreign = runInNewContext('() => ({ items: [1], at: new Date(1) })') as () => unknown
const SPECIALS: readonly (() => unknown)[] = [
  () => new Date(-5),
  () => new Date(Number.NaN),
  foreign,
  () => -0,
  () => 7n,
  () => '\uD800',
  () => new Map([['a', { n: -1 }]]),
  () => new Set([1]),
  () => Uint8Array.of(1, 2),
  () => new Reference('order/a'),
  () => new Error('declined'),
  () => Object.create(null),
]

/** Makes values and changes from a seed. */
class Changes {
  #seed: number
  readonly #specials: typeof SPECIALS

  constructor(seed: number) {
    this.#seed = seed
    this.#specials = SPECIALS.slice(0, this.pick([0, 3, SPECIALS.length]))
  }

  below(end: number): number {
    this.#seed = (Math.imul(this.#seed, 1_664_525) + 1_013_904_223) >>> 0
    return Math.floor((this.#seed / 2 ** 32) * end)
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.below(items.length)]!
  }

  value(levels = this.below(3)): unknown {
    if (levels === 0)
      return this.#specials.length > 0 && this.below(6) === 0 ? this.pick(this.#specials)() : this.pick(PLAIN)
    const items = Array.from({ length: this.pick([0, 1, 2, 3, 4, 16]) }, () => this.value(this.below(levels)))
    return this.below(2) === 0 ? items : Object.fromEntries(items.map(item => [this.pick(KEYS), item]))
  }

  /** Changes one object in `value`. Those of the first `copies` levels on the way to it are copied. */
  change(value: object, copies: number): object {
    const isList = Array.isArray(value)
    if (!isList && Object.getPrototypeOf(value) !== Object.prototype) return this.#changeSpecial(value)
    const own = (copies <= 0 ? value : isList ? [...value] : { ...value }) as Fields
    const inner = Object.keys(own).filter(key => typeof own[key] === 'object' && own[key] !== null)
    if (inner.length > 0 && this.below(4) > 0) {
      const key = this.pick(inner)
      own[key] = this.change(own[key] as object, copies - 1)
    } else if (this.below(5) === 0) {
      for (const [key, item] of Object.entries(own))
        if (typeof item === 'number') own[key] = -item || (item === 0 ? -item : 0)
    } else if (Array.isArray(own)) this.#changeList(own)
    else this.#changeFields(own)
    return own
  }

  #changeList(list: unknown[]): void {
    const at = this.below(list.length)
    this.pick<() => unknown>([
      () => list.push(this.value()),
      () => list.pop(),
      () => list.splice(at, this.below(2), this.value()),
      () => list.splice(at, this.below(12)),
      () => list.unshift(list[at]),
      () => list.reverse(),
      () => list.length++,
    ])()
  }

  #changeFields(fields: Fields): void {
    const key = this.pick(Object.keys(fields)) ?? 'a'
    let item = fields[key]
    const set = (next: unknown): void => {
      item = next
    }
    this.pick<() => unknown>([
      () => setOwn(fields, this.pick([key, this.pick(KEYS)]), this.value()),
      () => setOwn(fields, key, Array.isArray(item) ? { ...item } : Object.values(Object(item)).slice(0, 20)),
      () => delete fields[key],
      () => delete fields[key] && setOwn(fields, this.pick([key, this.pick(KEYS)]), item),
      () =>
        Object.defineProperty(fields, key, {
          get: () => item,
          set,
          enumerable: this.below(4) > 0,
          configurable: true,
        }),
    ])()
  }

  #changeSpecial(value: object): object {
    const n = this.below(100)
    if (value instanceof Date) value.setTime(n)
    else if (value instanceof Map) value.get('a').n = n
    else if (value instanceof Set) value.add(n)
    else if (value instanceof Uint8Array) value[0] = n
    else Object.assign(value, { address: `order/${n}` })
    return value
  }
}

function after(before: Encoding | undefined, value: object): Encoding {
  return encodeAfter(before, value, () => encode(value))
}

function inParts(value: object): Encoding {
  const encoding = after(after(undefined, value), value)
  assert.ok(encoding.root)
  return encoding
}

function snapshotIn(bytes: Uint8Array): { context: unknown } {
  const state = decode(bytes) as { context: unknown }
  return Array.isArray(state) ? { ...state, context: state[1] } : state
}

/** The bytes, or the message of the error. */
function outcomeOf(task: () => Uint8Array): string {
  try {
    return Buffer.from(task()).toString('hex')
  } catch (error) {
    return String(error)
  }
}

test('a state has the bytes of `encode` and the copy of `decode`, however it is changed', async () => {
  const counts = { states: 0, inParts: 0, lazy: 0 }
  const property = fc.property(fc.noBias(fc.nat()), fc.boolean(), (seed, isStore) => {
    const changes = new Changes(seed)
    let context: object = { a: changes.value(3), b: changes.value(2), c: changes.value(1) }
    let before: Encoding | undefined
    for (let step = 0; step < 30; step++) {
      const output = changes.below(5) === 0 ? new Date(step) : undefined
      const state = isStore ? { status: 'context', context, output } : ['open', context, { output }]
      const encoding = after(before, state)
      assert.deepEqual(encoding.bytes, encode(state))
      const copy = decodeLazily(encoding, bytes => {
        if (bytes.length < encoding.bytes.length) counts.lazy++
        return snapshotIn(bytes)
      })
      context = changes.change(context, changes.pick([0, 1, 2, 99]))
      assert.equal(toJson(copy), toJson(snapshotIn(encoding.bytes)))
      const live = encode(context)
      changes.change(copy.context as object, 0)
      assert.deepEqual(encode(context), live)
      // A step that fails leaves the encoding before it.
      if (changes.below(8) > 0) before = { ...encoding, pause: 0 }
      counts.states++
      if (encoding.root !== undefined) counts.inParts++
    }
  })
  await fc.assert(property, { numRuns: fewRuns(4_000), ...(!isSoak && { seed: 1 }) })
  assert.ok(counts.inParts > 0.8 * counts.states && counts.lazy > 0.1 * counts.states, JSON.stringify(counts))
})

const nested = (levels: number): unknown => (levels === 0 ? 1 : [nested(levels - 1)])
const UNUSUAL: Record<string, (row: Fields) => unknown> = {
  'a symbol key': row => Object.assign(row, { [Symbol('s')]: 1 }),
  'a hidden symbol key': row => Object.defineProperty(row, Symbol('s'), { value: 1 }),
  'a class': row => Object.setPrototypeOf(row, class Row {}.prototype),
  'a class of lists': row => Object.setPrototypeOf(row.tags, class Tags extends Array {}.prototype),
  'no prototype': row => Object.setPrototypeOf(row, null),
  'a function': row => setOwn(row, 'n', () => 1),
  'a function in a map': row => setOwn(row, 'n', new Map([[1, () => 1]])),
  'a cycle': row => setOwn(row, 'n', row),
  'deep lists': row => setOwn(row, 'n', nested(40)),
  'too deep lists': row => setOwn(row, 'n', nested(1_100)),
  'the key __proto__': row => setOwn(row, '__proto__', 1),
  'the key NUL': row => setOwn(row, '\0', 1),
  'a lone surrogate as a key': row => setOwn(row, '\uD800', 1),
  'a getter that throws': row => Object.defineProperty(row, 'n', { get: () => assert.fail('no value') }),
  'a getter that encodes': row =>
    Object.defineProperty(row, 'n', { get: () => after(after(undefined, [1]), [1]).bytes.length }),
}

for (const [name, change] of Object.entries(UNUSUAL))
  test(`an object that gets ${name} in place is written or refused as by \`encode\``, () => {
    for (const at of [0, new Date(0)]) {
      const row = { n: 1, tags: ['a'] }
      const state = ['open', { at, rows: [row] }]
      const before = inParts(state)
      change(row)
      assert.equal(
        outcomeOf(() => after(before, state).bytes),
        outcomeOf(() => encode(state)),
      )
    }
  })

const rowsOf = (name: string): Fields[] =>
  Array.from({ length: 100 }, (_, id) => ({ id, name, at: new Date(id) }))

test('the bytes of the other rows are copied when rows are added, replaced or removed', () => {
  const rows = rowsOf('old')
  const encoding = inParts([rows])
  // Only bytes that were copied have the mark.
  const bytes = Buffer.from(Buffer.from(encoding.bytes).toString('latin1').replaceAll('old', 'OLD'), 'latin1')
  for (const next of [[{}, ...rows], [...rows, {}], rows.with(50, {}), rows.slice(5)]) {
    const { bytes: written, pause } = after({ ...encoding, bytes }, [next])
    assert.deepEqual([Buffer.from(written).includes('old'), pause], [false, 0])
  }
})

test('a state that is new at each step is seldom encoded in parts, until it settles', () => {
  let encoding: Encoding | undefined
  let attempts = 0
  for (let step = 0; step < 60; step++) {
    encoding = after(encoding, [rowsOf(`${step}`)])
    if (encoding.root !== undefined) attempts++
  }
  assert.equal(attempts, 4)
  const rows = rowsOf('settled')
  for (let step = 0; step < 40; step++) encoding = after(encoding, [rows])
  assert.ok(encoding?.root)
})

test('a large field of a copy keeps what is changed in it or assigned to it', () => {
  const { context } = decodeLazily(inParts(['open', { a: rowsOf('a'), b: rowsOf('b') }]), snapshotIn)
  Object.assign(context as { a: Fields[] }, { b: undefined }).a.length = 0
  assert.deepEqual(context, { a: [], b: undefined })
})
