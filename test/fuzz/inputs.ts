/** Seeded inputs for decoders: values, MessagePack that no encoder would write, and mutations of valid bytes. */
import { Packr } from 'msgpackr'
import { encode } from '#actors/codec/codec.ts'

/** xorshift32. */
export class Dice {
  #state: number

  constructor(seed: number) {
    this.#state = Math.imul(seed, 0x9e3779b1) | 1
    for (let count = 0; count < 4; count++) this.below(2)
  }

  below(end: number): number {
    this.#state ^= this.#state << 13
    this.#state ^= this.#state >>> 17
    this.#state ^= this.#state << 5
    return Math.floor(((this.#state >>> 0) / 2 ** 32) * end)
  }

  oneIn(count: number): boolean {
    return this.below(count) === 0
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.below(items.length)] as Item
  }

  list<Item>(countEnd: number, make: () => Item): Item[] {
    return Array.from({ length: this.below(countEnd) }, make)
  }

  bytes(countEnd: number): Buffer {
    return Buffer.from(this.list(countEnd, () => this.below(256)))
  }
}

const NUMBERS = [
  0,
  1,
  -1,
  15,
  127,
  255,
  65_535,
  2 ** 24,
  2 ** 31 - 1,
  2 ** 31,
  2 ** 32 - 1,
  2 ** 53,
  0.5,
  1e308,
]
const KEYS = [
  'type',
  'event',
  'start',
  'input',
  'length',
  'name',
  'message',
  'fields',
  '__proto__',
  'toString',
]
const TEXTS = [...KEYS, '', 'SET', '\0', '\ufeffa', '\ud800', 'é', '$blob', 'a/b', '%', '1', 'x'.repeat(300)]
const KINDS =
  'bare object date map set regexp ref blob bigint utf16 -0 error buffer bytes Float64Array'.split(' ')

export function text(dice: Dice): string {
  return dice.oneIn(4) ? String(dice.pick(NUMBERS)) : dice.pick(TEXTS)
}

/** What JSON can hold. */
export function plainValue(dice: Dice, levels = 3): unknown {
  const inner = () => plainValue(dice, levels - 1)
  const kind = dice.below(levels > 0 ? 6 : 3)
  if (kind < 3) return [dice.pick(NUMBERS), text(dice), dice.pick([null, true, false])][kind]
  return kind === 3 ? dice.list(4, inner) : Object.fromEntries(dice.list(4, () => [text(dice), inner()]))
}

/** What Perdure can store. */
export function richValue(dice: Dice, levels = 3): unknown {
  const inner = () => (levels > 0 ? richValue(dice, levels - 1) : plainValue(dice, 0))
  return dice.pick<() => unknown>([
    () => plainValue(dice, levels),
    () => dice.list(4, inner),
    () => ({ [dice.pick(KEYS)]: inner(), more: inner() }),
    () => new Map([[inner(), inner()]]),
    () => new Set(dice.list(3, inner)),
    () => new Error(text(dice), { cause: inner() }),
    () => dice.pick([new Date(dice.below(2 ** 31)), /a+/g, 2n ** 70n, -0, undefined, new Float64Array(2)]),
    () => dice.bytes(20),
  ])()
}

const plain = new Packr({ useRecords: false })
const cloning = new Packr({ structuredClone: true })

/** A special value whose parts are of any type. */
function taggedValue(dice: Dice): unknown {
  const parts = dice.pick<() => unknown>([
    () => plainValue(dice),
    () => ({ length: dice.pick(NUMBERS) }),
    () => dice.bytes(20),
    () => taggedValue(dice),
  ])()
  return { '\0': [dice.pick(KINDS), parts] }
}

/** Few bytes that stand for much. */
function amplified(dice: Dice, around: (value: unknown) => unknown): Uint8Array {
  const count = dice.oneIn(50) ? 20_000 : dice.below(200)
  switch (dice.below(3)) {
    case 0: {
      let graph: unknown = plainValue(dice)
      // Graphs of a size in between are decoded, which takes up to a second.
      for (let levels = dice.below(8) + dice.pick([0, 24, 60]); levels > 0; levels--) graph = [graph, graph]
      return cloning.pack(around(graph))
    }
    case 1: {
      const key = 'k'.repeat(count)
      return cloning.pack(around(Array.from({ length: count }, () => ({ [key]: 0 }))))
    }
    default: {
      const opening = dice.pick([[0x91], [0x81, 0xa1, 0x61], [0xd4, 0x73, 0], [0xdd, 0xff, 0xff, 0xff, 0xff]])
      return Buffer.concat([Buffer.alloc(count * opening.length, Buffer.from(opening)), encode([1])])
    }
  }
}

/** MessagePack, valid or not. @param around makes the message that holds a value */
export function messagePack(dice: Dice, around = (value: unknown) => value): Uint8Array {
  const bytes = dice.pick<() => Uint8Array>([
    () => encode(around(plainValue(dice))),
    () => encode(around(richValue(dice))),
    () => cloning.pack(around(richValue(dice))),
    () => Buffer.concat([Buffer.of(0xc1), plain.pack(around(taggedValue(dice)))]),
    () => amplified(dice, around),
  ])()
  return dice.oneIn(2) ? bytes : mutated(dice, bytes)
}

export function json(dice: Dice, around = (value: unknown) => value): Uint8Array {
  const levels = dice.oneIn(20) ? dice.pick([400, 600, 20_000]) : 0
  const blob = { $blob: 'a'.repeat(64), size: dice.pick(NUMBERS), type: plainValue(dice, 0) }
  const value = JSON.stringify(dice.oneIn(10) ? blob : plainValue(dice))
  const nested = '['.repeat(levels) + value + ']'.repeat(levels)
  const bytes = Buffer.from(JSON.stringify(around('?')).replace('"?"', () => nested))
  return dice.oneIn(2) ? bytes : mutated(dice, bytes)
}

const TAGS =
  'undefined number bigint date map set bare object regexp ref class blob error bytes utf16 Float64Array new'.split(
    ' ',
  )

/** JSON with the tags of special values, around their own parts or any others. */
export function taggedJson(dice: Dice, around: (value: unknown) => unknown): Uint8Array {
  return json(dice, value => around({ [`$${dice.pick(TAGS)}`]: dice.oneIn(3) ? [['key', value]] : value }))
}

/** Types and extensions of MessagePack. */
const MARKS = [0x00, 0x40, 0x42, 0x62, 0x65, 0x69, 0x70, 0x72, 0x73, 0x74, 0x78, 0x8f, 0x9f, 0xbf, 0xff]

/** A copy with one to four changes. */
export function mutated(dice: Dice, original: Uint8Array): Buffer {
  let bytes = Buffer.from(original)
  for (let changes = 1 + dice.below(4); changes > 0; changes--) {
    // Lengths and counts are mostly at the start.
    const at = dice.below(dice.oneIn(3) ? Math.min(bytes.length, 64) : bytes.length)
    const splice = (removed: number, added: Uint8Array) => {
      bytes = Buffer.concat([bytes.subarray(0, at), added, bytes.subarray(at + removed)])
    }
    const length = Buffer.alloc(4)
    length.writeUInt32LE(dice.pick(NUMBERS) >>> 0)
    dice.pick([
      () => splice(1, Buffer.of((bytes[at] ?? 0) ^ (1 << dice.below(8)))),
      () => splice(1, Buffer.of(0xc0 + dice.below(32))),
      () => splice(2, Buffer.of(0xd4 + dice.below(3), dice.pick(MARKS))),
      () => splice(4, length),
      () => splice(4, length.reverse()),
      () => splice(dice.below(8), dice.bytes(8)),
      () => splice(0, bytes.subarray(dice.below(bytes.length)).subarray(0, 40)),
      () => splice(dice.oneIn(4) ? bytes.length : 1, Buffer.alloc(0)),
    ])()
  }
  return bytes
}
