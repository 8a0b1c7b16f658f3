/** The ledger (test/ledger) on a cluster of two members. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { playSeed } from '../../ledger/seeds.js'
import { runs } from '../../support/effort.js'
import { serverFor } from '../../support/nats/nats-world.js'

for (let seed = 1; seed <= Math.ceil(runs(60) / 2); seed++)
  test(`the six promises hold on a cluster for the seed ${seed}`, async t => {
    const { failure } = await playSeed(seed, { servers: (await serverFor(t)).url })
    if (failure !== undefined) assert.fail(failure)
  })
