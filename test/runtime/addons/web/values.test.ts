import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { decode, encode, toJson } from '#actors/codec/codec.ts'
import { fromTaggedJson } from '#actors/codec/tagged-json.ts'
import { revived, tagged } from '#runtime/addons/web/values.ts'
import { anyValue } from '#test/support/any-value.ts'
import { runs } from '#test/support/effort.ts'

test('every storable value reaches the client as it was stored, and comes back the same', async () => {
  await fc.assert(
    fc.property(anyValue, value => {
      const stored = decode(encode(value))
      const received = revived(JSON.parse(toJson(value)), () => assert.fail('there are no blobs'))
      assert.deepStrictEqual(received, stored)
      assert.deepStrictEqual(fromTaggedJson(JSON.stringify(tagged(received))), stored)
    }),
    { numRuns: runs(1_000), seed: 1 },
  )
})

test('a date keeps its time in a page that has changed how dates are written as JSON', t => {
  t.mock.method(Date.prototype, 'toJSON', Date.prototype.toDateString)
  const date = new Date(1_234_567)
  assert.deepStrictEqual(fromTaggedJson(JSON.stringify(tagged(date))), date)
})

test('what cannot be stored is refused with its path', () => {
  const cycle: unknown[] = []
  cycle.push(cycle)
  assert.throws(() => tagged({ a: [() => {}] }), /a\[0\] is a function/)
  assert.throws(() => tagged({ a: { b: new URL('http://shop.test') } }), /a\.b is an instance of URL/)
  assert.throws(() => tagged({ cycle }), /cycle\[0\] is a part of itself/)
})
