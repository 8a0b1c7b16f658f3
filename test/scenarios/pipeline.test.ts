/**
 * Runs every simple path of the order pipeline with one crash: at each commit of each path, both before it is written
 * and just after, before anything is dispatched. The outcome, and the charges, refunds, bookings and notifications by
 * idempotency key, must equal those of a run without a crash.
 *
 * Outside a soak, a prefix that several paths share gets its crashes only on the first of those paths.
 */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { PipelineFixture } from '../examples/orders/actors/pipeline-fixture.js'
import { nameOf, type Path, pathsOf } from '../examples/orders/actors/pipeline-paths.js'
import { runPath } from '../examples/orders/actors/pipeline-run.js'
import { isSoak } from '../support/effort.js'

describe('the order pipeline, crashing at every commit of every path', () => {
  for (const [kind, mishapsMax] of [
    ['single', isSoak ? 2 : 1],
    ['split', isSoak ? 1 : 0],
  ] as const)
    it(`of an order with ${kind} payment and seller, up to ${mishapsMax} deviations`, async t => {
      const fixture = new PipelineFixture()
      const paths = pathsOf(kind, mishapsMax)
      let deaths = 0
      for (const [index, path] of paths.entries()) {
        const calm = await runPath(path, fixture)
        const shared = isSoak
          ? 0
          : Math.max(0, ...paths.slice(0, index).map(other => sharedMoves(path, other)))
        for (let commit = calm.commitsBefore[shared]! + 1; commit <= calm.commits; commit++)
          for (const written of [true, false]) {
            const ended = await runPath(path, fixture, { commit, written })
            const when = `${nameOf(path)}: commit ${commit}, ${written ? 'written' : 'lost'}`
            assert.ok(ended.died, `${when}: it did not die`)
            assert.deepEqual([ended.output, ended.effects], [calm.output, calm.effects], when)
            deaths++
          }
      }
      t.diagnostic(`${paths.length} paths, ${deaths} deaths`)
    })
})

function sharedMoves(path: Path, other: Path): number {
  return path.moves.findIndex((move, index) => move.name !== other.moves[index]?.name)
}
