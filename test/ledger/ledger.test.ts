/** The ledger on embedded runtimes. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import { isSoak, slowTest } from '#test/support/effort.ts'
import { drawPlan, type Move } from './plan.ts'
import { playSeed } from './seeds.ts'

const ALL_SEEDS = 300
const SEEDS = isSoak ? ALL_SEEDS : 20

// No fault of the ledger concerns the disk, so it need not wait for one.
if (existsSync('/dev/shm')) process.env.TMPDIR = '/dev/shm'

const happened: string[] = []

async function play(seed: number): Promise<void> {
  const { lines, failure } = await playSeed(seed)
  happened.push(...lines)
  if (failure !== undefined) assert.fail(failure)
}

for (let from = 1; from <= SEEDS; from += 10)
  test(`the six promises hold for the seeds ${from} to ${from + 9}`, async () => {
    for (let seed = from; seed < from + 10; seed++) await play(seed)
  })

slowTest('and for the first seed that ends with `perdure verify`', () => {
  assert.ok(drawPlan(90).verifies)
  return play(90)
})

// An operation that is always refused would break no promise.
test('the operations of those seeds took effect', async () => {
  const expected: [RegExp, ...Move['row'][]][] = [
    [/retries all that is 'failed': [1-9]/, 'recoverAndRetry'],
    [/retries all that is 'suspended': 0 applied, [1-9]/, 'bug', 'retrySuspended'],
    [/resets .*: done/, 'reset'],
    [/pauses; .*crashes.* resumes/, 'pause'],
    [/cancels .*: done/, 'cancel'],
    [/moves in from XState/, 'movesIn'],
    [/records a late event/, 'lateEvent'],
    [/uploads .* whose last holder expires/, 'uploads'],
    [/erases .*: done/, 'erase'],
    [/a batch sends .* 1 skipped at first, then [1-9] applied/, 'sendToAll'],
    [/a deploy of a changed .*: accepted/, 'changedList'],
    [/repeats .*: acknowledged/, 'repeat'],
  ]
  for (const [pattern, ...rows] of expected) {
    const hasHappened = () => happened.some(line => pattern.test(line))
    // Few seeds may not draw a rare one. The test goes on with the seeds that have its rows.
    for (let seed = SEEDS + 1; seed <= ALL_SEEDS && !hasHappened(); seed++) {
      const drawn = drawPlan(seed).moves.map(move => move.row)
      if (rows.every(row => drawn.includes(row))) await play(seed)
    }
    assert.ok(hasHappened(), `no line matches ${pattern}`)
  }
})
