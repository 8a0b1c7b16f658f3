import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { decode, encode, toJson } from '#actors/codec/codec.ts'
import { fromTaggedJson } from '#actors/codec/tagged-json.ts'
import { anyValue } from '#test/support/any-value.ts'
import { runs } from '#test/support/effort.ts'

test('every storable value is read back from its JSON', async () => {
  await fc.assert(
    fc.property(anyValue, value =>
      assert.deepStrictEqual(fromTaggedJson(toJson(value)), decode(encode(value))),
    ),
    { numRuns: runs(1_000), seed: 1 },
  )
})
