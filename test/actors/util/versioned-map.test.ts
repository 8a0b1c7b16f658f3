import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { VersionedMap } from '../../../actors/util/versioned-map.js'
import { runs } from '../../support/effort.js'

test('every version keeps its entries and their order, whichever version is changed afterwards', () => {
  const change = fc.record({
    back: fc.oneof({ arbitrary: fc.constant(0), weight: 30 }, fc.nat(5)),
    key: fc.nat(12),
    isRemoval: fc.boolean(),
  })
  const property = fc.property(fc.array(change, { minLength: 150, maxLength: 200 }), changes => {
    const versions = [{ map: VersionedMap.empty<number, number>(), expected: new Map<number, number>() }]
    for (const [value, { back, key, isRemoval }] of changes.entries()) {
      const { map, expected: before } = versions.at(-1 - back) ?? versions[0]!
      const expected = new Map(before)
      if (isRemoval) expected.delete(key)
      else expected.set(key, value)
      versions.push({ map: isRemoval ? map.without(key) : map.with(key, value), expected })
    }
    for (const { map, expected } of versions)
      assert.deepEqual(
        [map.size, map.keys(), map.values(), map.has(0), map.get(1)],
        [expected.size, [...expected.keys()], [...expected.values()], expected.has(0), expected.get(1)],
      )
  })
  fc.assert(property, { seed: 1, numRuns: runs(20) })
})
