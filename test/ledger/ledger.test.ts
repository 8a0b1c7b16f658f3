/** The ledger on embedded runtimes. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import { isFull } from '../support/effort.js'
import { playSeed } from './seeds.js'

const ALL_SEEDS = 300
const SEEDS = isFull ? ALL_SEEDS : 60

// No fault of the ledger concerns the disk, so it need not wait for one.
if (existsSync('/dev/shm')) process.env.TMPDIR = '/dev/shm'

const happened: string[] = []

async function play(seed: number): Promise<void> {
  const { lines, failure } = await playSeed(seed)
  happened.push(...lines)
  if (failure !== undefined) assert.fail(failure)
}

for (let from = 1; from <= SEEDS; from += 30)
  test(`the six promises hold for the seeds ${from} to ${from + 29}`, async () => {
    for (let seed = from; seed < from + 30; seed++) await play(seed)
  })

// An operation that is always refused would break no promise.
test('the operations of those seeds took effect', async () => {
  const expected = [
    /retries all that is 'failed': [1-9]/,
    /retries all that is 'suspended': 0 applied, [1-9]/,
    /resets .*: done/,
    /pauses; .*crashes.* resumes/,
    /cancels .*: done/,
    /moves in from XState/,
    /erases .*: done/,
    /a batch sends .* [1-9] applied/,
    /a deploy of a changed .*: accepted/,
    /repeats .*: acknowledged/,
  ]
  const missing = () => expected.filter(pattern => !happened.some(line => pattern.test(line)))
  // A short run may not have drawn a rare one.
  for (let seed = SEEDS + 1; seed <= ALL_SEEDS && missing().length > 0; seed++) await play(seed)
  assert.deepEqual(missing(), [])
})
