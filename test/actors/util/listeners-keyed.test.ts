import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { KeyedListeners } from '#actors/util/listeners.ts'

test('listeners of a key stay in the order of adding, whichever are removed and however often', async () => {
  const keys = ['a', 'b']
  await fc.assert(
    fc.property(fc.array(fc.oneof(fc.constantFrom(...keys), fc.nat(10)), { maxLength: 30 }), changes => {
      const listeners = new KeyedListeners<number>()
      const added: { key: string; remove(): void; isRemoved: boolean }[] = []
      for (const change of changes) {
        if (typeof change === 'string')
          added.push({ key: change, remove: listeners.add(change, added.length), isRemoved: false })
        else if (added[change] !== undefined) {
          added[change].remove()
          added[change].isRemoved = true
        }
        for (const key of keys) {
          const expected = added.flatMap((one, index) => (one.key === key && !one.isRemoved ? [index] : []))
          assert.deepEqual(listeners.of(key), expected.length === 0 ? undefined : expected)
        }
        assert.equal(
          listeners.isEmpty,
          added.every(one => one.isRemoved),
        )
      }
    }),
    { seed: 1 },
  )
})
