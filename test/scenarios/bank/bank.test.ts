/** Stores, machines and workflows move money by every kind of message, under generated troubles. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isSoak } from '#test/support/effort.ts'
import { audit } from './audit.ts'
import { Business } from './business.ts'
import { clusterHost, embeddedHost } from './hosts.ts'

const SETTINGS = [
  { where: 'embedded', open: embeddedHost, rounds: 10, seeds: isSoak ? 100 : 1 },
  { where: 'in a cluster', open: clusterHost, rounds: isSoak ? 10 : 5, seeds: isSoak ? 10 : 1 },
]

for (const { where, open, rounds, seeds } of SETTINGS)
  for (let seed = 1; seed <= seeds; seed++)
    test(`no cent is lost, doubled or refunded without need, ${where}, with seed ${seed}`, async t => {
      await using host = await open()
      const business = new Business(host, seed)
      await business.troubledRounds(rounds)
      const counts = await audit(host, business.payments)
      t.diagnostic(`${business.payments.length} payments: ${JSON.stringify(counts)}`)
      assert.ok(counts['dead letter'] > 0, 'no payment has met a receiver that refuses it')
    })
