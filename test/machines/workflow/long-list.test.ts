import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { LongList } from '#machines/workflow/long-list.ts'
import { runs } from '#test/support/effort.ts'

test('a list of few entries behaves as a map', async () => {
  const changes = fc.array(fc.tuple(fc.constantFrom('set', 'delete'), fc.nat(2), fc.nat()))
  await fc.assert(
    fc.property(changes, changes => {
      const list = new LongList<number, number>(() => 1)
      const map = new Map<number, number>()
      for (const [change, key, value] of changes) {
        list[change](key, value)
        map[change](key, value)
        assert.equal(list.size, map.size)
        assert.equal(list.firstKey, [...map.keys()][0])
        for (const read of [0, 1, 2]) assert.equal(list.get(read), map.get(read))
      }
      assert.deepEqual([...list.values()], [...map.values()])
    }),
    { seed: 1, numRuns: runs(10_000) },
  )
})
