import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { encode } from '#actors/codec/codec.ts'
import { keptUpTo, keptWith } from '#actors/codec/kept-list.ts'
import { runs } from '#test/support/effort.ts'

test('a kept list has the bytes of its copy, whichever lists were encoded before it', async () => {
  const item = fc.oneof({ arbitrary: fc.jsonValue({ maxDepth: 1 }), weight: 40 }, fc.constant(new Date(0)))
  const change = fc.record({ back: fc.nat(2), at: fc.nat(), cut: fc.constantFrom(0, 0, 1, 64), item })
  const property = fc.property(fc.array(change, { minLength: 20, maxLength: 30 }), changes => {
    const lists: (readonly unknown[])[] = [Array.from({ length: 640 }, (_, index) => index)]
    for (const { back, at, cut, item } of changes) {
      const before = lists.at(-1 - back) ?? lists[0]!
      const isCut = cut > 0 && cut < before.length
      const list = isCut ? keptUpTo(before, before.length - cut) : keptWith(before, at % before.length, item)
      lists.push(list)
      if (at % 3 > 0) assert.equal(Buffer.compare(encode({ list }), encode({ list: [...list] })), 0)
    }
  })
  await fc.assert(property, { seed: 1, numRuns: runs(20) })
})

test('only the items near a change are encoded again', () => {
  let reads = 0
  const item = {
    get value() {
      return reads++
    },
  }
  const list = keptWith(new Array(1_000).fill(item), 0, item)
  encode(list)
  reads = 0
  encode(keptWith(list, 500, item))
  assert.ok(reads < 100, `${reads} items were read`)
})
