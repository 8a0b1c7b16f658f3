/** The ledger on embedded runtimes. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import { isFull } from '../support/effort.js'
import { playSeed } from './seeds.js'

const SEEDS = isFull ? 300 : 60

// No fault of the ledger concerns the disk, so it need not wait for one.
if (existsSync('/dev/shm')) process.env.TMPDIR = '/dev/shm'

for (let from = 1; from <= SEEDS; from += 30)
  test(`the six promises hold for the seeds ${from} to ${from + 29}`, async () => {
    for (let seed = from; seed < from + 30; seed++) {
      const { failure } = await playSeed(seed)
      if (failure !== undefined) assert.fail(failure)
    }
  })
