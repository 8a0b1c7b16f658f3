import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { decode, encode, toJson } from '#actors/codec/codec.js'
import { fromTaggedJson } from '#actors/codec/tagged-json.js'
import { anyValue } from '#test/support/any-value.js'
import { runs } from '#test/support/effort.js'

test('every storable value is read back from its JSON', async () => {
  await fc.assert(
    fc.property(anyValue, value =>
      assert.deepStrictEqual(fromTaggedJson(toJson(value)), decode(encode(value))),
    ),
    { numRuns: runs(1_000), seed: 1 },
  )
})
