import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import { normalize } from '#actors/codec/codec.ts'
import { digest } from '#actors/codec/digest.ts'
import { anyValue } from '#test/support/any-value.ts'
import { runs } from '#test/support/effort.ts'

describe('a digest', () => {
  it('is the same for a value and its stored form, whatever the order of keys', async () => {
    await fc.assert(
      fc.property(anyValue, value => {
        assert.match(digest(value), /^[0-9a-f]{32}$/)
        assert.equal(digest(normalize(value)), digest(value))
      }),
      { numRuns: runs(100) },
    )
    await fc.assert(
      fc.property(fc.dictionary(fc.string(), fc.jsonValue(), { noNullPrototype: true }), value => {
        const turned = Object.fromEntries(Object.entries(value).toReversed())
        assert.equal(digest({ a: turned }), digest({ a: value }))
      }),
      { numRuns: runs(100) },
    )
  })

  it('is the same for a plain array and a subclass of Array, which the config of a machine may hold', () => {
    class Rows extends Array<string> {}
    assert.equal(digest(Rows.from(['a'])), digest(['a']))
  })

  it('is the same in any process and release', () => {
    assert.equal(
      digest({ b: [1, undefined], a: new Map([['x', new Date(0)]]) }),
      '00bfa62e95cf50d6eba9ca5072376e7b',
    )
  })

  it('distinguishes values that differ only in type or order', () => {
    const values = [
      undefined,
      null,
      0,
      -0,
      '0',
      0n,
      false,
      '',
      [],
      {},
      [undefined],
      [null],
      { a: undefined },
      { a: null },
      new Map(),
      new Set(),
      new Map([['a', 1]]),
      { a: 1 },
      [['a', 1]],
      new Map([
        ['a', 1],
        ['b', 2],
      ]),
      new Map([
        ['b', 2],
        ['a', 1],
      ]),
      new Set([1, 2]),
      new Set([2, 1]),
      [1, 2],
      [2, 1],
      ['1,2'],
      ['1', '2'],
      [['1'], '2'],
      new Date(0),
      new Date(Number.NaN),
      '1970-01-01T00:00:00.000Z',
      new Uint8Array([1]),
      Buffer.from([1]),
      new Error('a'),
      new TypeError('a'),
      /a/,
      'date(0)',
    ]
    assert.equal(new Set(values.map(digest)).size, values.length)
  })

  it('refuses unserialisable values', () => {
    assert.throws(() => digest({ a: () => 1 }), /a function/)
    assert.throws(() => digest([new (class Cart {})()]), /class/)
  })
})
