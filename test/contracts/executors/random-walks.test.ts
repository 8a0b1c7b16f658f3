/**
 * Random walks over random statecharts, both executors side by side. The number of walks scales with the test effort.
 * Override it with `PERDURE_WALKS=50000 node --test test/contracts/executors/random-walks.test.ts`, and the seed with
 * `PERDURE_WALKS_SEED`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { runs } from '#test/support/effort.ts'
import { statecharts } from './drawings.ts'
import { newTally, walk } from './random-walks.ts'

const numRuns = Number(process.env.PERDURE_WALKS ?? runs(500))
const seed = Number(process.env.PERDURE_WALKS_SEED ?? 1)

test(`${numRuns} walks over random statecharts: compiled and reference agree`, async t => {
  const tally = newTally()
  await fc.assert(
    fc.property(statecharts, chart => walk(chart, tally)),
    { numRuns, seed },
  )
  t.diagnostic(`seed ${seed}: ${JSON.stringify(tally)}`)
  assert.ok(tally.moves > numRuns / 2, `the walks went nowhere: ${JSON.stringify(tally)}`)
})
