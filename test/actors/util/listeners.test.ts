import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { ListenerList } from '#actors/util/listeners.ts'
import { runs } from '#test/support/effort.ts'

const moves = fc.array(fc.record({ adds: fc.boolean(), which: fc.nat() }), { maxLength: 60 })

test('holds exactly the listeners not yet removed, in any order; removing twice is harmless', async () => {
  await fc.assert(
    fc.property(moves, given => {
      const listenerList = new ListenerList<number>()
      const there = new Set<number>()
      const leaving: (() => void)[] = []
      for (const { adds, which } of given) {
        const one = leaving.length
        if (adds || one === 0) {
          leaving.push(listenerList.add(one))
          there.add(one)
        } else {
          leaving[which % one]!()
          there.delete(which % one)
        }
        assert.deepEqual(new Set(listenerList.all()), there)
        assert.equal(listenerList.all().length, there.size)
      }
    }),
    { numRuns: runs(500) },
  )
})
