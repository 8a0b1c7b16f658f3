/** The ticks at which periodic tasks run together. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { msToNextTick } from '#actors/ports/timers.ts'

const waitAt = (elapsedMs: number) => msToNextTick({ elapsed: () => elapsedMs }, 1_000)

test('tasks that begin to wait at different times are due at the same tick', () => {
  assert.deepEqual([5_000, 5_300, 5_990].map(waitAt), [1_000, 700, 10])
})

test('a task whose timer has fired slightly early waits for the following tick', () => {
  assert.equal(waitAt(5_999.2), 1_001)
})
