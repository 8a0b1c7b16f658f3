/** The ledger (test/ledger) on a cluster of two members. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { playSeed } from '../../ledger/seeds.js'
import { runs } from '../../support/effort.js'

for (let seed = 1; seed <= Math.ceil(runs(60) / 2); seed++)
  test(`the six promises hold on a cluster for the seed ${seed}`, async () => {
    const { failure } = await playSeed(seed, { onCluster: true })
    if (failure !== undefined) assert.fail(failure)
  })
