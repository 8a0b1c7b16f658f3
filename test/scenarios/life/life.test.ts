/** A service keeps its limits through weekly deploys and incidents. `run.ts` plays further seeds, and longer lives. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isFull, isSoak } from '#test/support/effort.ts'
import { playLife } from './play.ts'

const SEEDS = isFull ? [1, 2, 3, 4] : [1, 4]
const WEEKS = isSoak ? 52 : isFull ? 26 : 12

for (const seed of SEEDS)
  test(`the life of seed ${seed} keeps all promises for ${WEEKS} weeks`, async () => {
    const { weeks, bases, findings } = await playLife(seed, WEEKS)
    assert.deepEqual(findings, [], `after ${weeks.join(', ')}:\n${findings.join('\n')}`)
    assert.ok(bases > WEEKS, `only ${bases} bases were stored`)
  })
