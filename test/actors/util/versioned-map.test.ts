import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { VersionedMap } from '#actors/util/versioned-map.ts'
import { runs } from '#test/support/effort.ts'

test('every version keeps its entries and their order, whichever version is changed afterwards', async () => {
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
  await fc.assert(property, { seed: 1, numRuns: runs(20) })
})

test('the differences to an earlier version, and the mapped groups, take time only for what has changed', () => {
  const first = VersionedMap.of([...Array(1_000).keys()], key => key)
  const changed = first.with(3, -3).without(500).with(500, 500).with(1_000, 7).without(1_000).without(4)
  assert.deepEqual(changed.since(first), [
    { key: 3, before: 3, after: -3 },
    { key: 4, before: 4, after: undefined },
    { key: 500, before: 500, after: undefined },
    { key: 500, before: undefined, after: 500 },
  ])
  assert.equal(first.since(changed), undefined)
  assert.equal(first.with(5, 0).since(first), undefined)

  let mapped = 0
  const copy = (values: readonly number[]) => {
    mapped += values.length
    return values
  }
  for (const map of [first, changed, first, changed])
    assert.deepEqual(map.mapGroups(copy).flat(), map.values())
  assert.ok(mapped < 1_600, `${mapped} values were mapped`)
})
