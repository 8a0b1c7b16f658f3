import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Clock } from '#actors/ports/clock.ts'
import { CommitOverlap } from '#runtime/core/engine/commit/pacing.ts'

const STEP_MS = 0.01

/** How many of the waiting commands go into the next commit, after commits that took those times. */
function committed(waiting: number, commitMs: readonly number[]): number {
  let ms = 0
  const overlap = new CommitOverlap({ elapsed: () => ms } as Clock)
  for (const one of commitMs) {
    overlap.sent()
    ms += one
    overlap.completed()
  }
  let stepped = 0
  for (const max of overlap.counts(waiting, 128)) {
    const count = Math.min(max, waiting - stepped)
    stepped += count
    ms += count * STEP_MS
  }
  return stepped
}

test('with a fast disk, half of the commands are committed while the others are stepped', () => {
  assert.equal(committed(128, [1, 1]), 64)
})

test('with a slow disk, or before its speed is known, all commands share one commit', () => {
  assert.equal(committed(128, [10, 10]), 128)
  assert.equal(committed(128, []), 128)
})

test('few commands share one commit, and many fill a whole slice', () => {
  assert.equal(committed(40, [0.1]), 40)
  assert.equal(committed(1_000, [0.1]), 128)
})

test('one slow commit changes nothing, but a disk that stays slow does', () => {
  assert.equal(committed(128, [1, 1, 200]), 64)
  assert.equal(committed(128, [1, ...Array(20).fill(10)]), 128)
})
