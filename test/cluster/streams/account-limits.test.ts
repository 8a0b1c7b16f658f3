/** The space that an account has for a cluster with replicas, from what the servers report. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JetStreamManager } from '@nats-io/jetstream'
import { accountCapacity, assertSpace } from '#cluster/streams/account-limits.ts'

const GIB = 1024 ** 3
const usage = (max: number, reserved: number, used = 0) => ({
  limits: { max_storage: max * GIB },
  reserved_storage: reserved * GIB,
  storage: used * GIB,
})
const capacityOf = (account: object, replicas: number) =>
  accountCapacity({ getAccountInfo: async () => account } as JetStreamManager, replicas)

test("the replicas and the contents of an account's other streams are not free space", async () => {
  assert.equal((await capacityOf(usage(30, 8), 3)).bytes, 2 * GIB)
  assert.equal((await capacityOf(usage(30, 0, 21), 3)).bytes, 3 * GIB)
  // Three replicas of these streams would not fit.
  assert.equal((await capacityOf(usage(30, 12), 3)).bytes, 6 * GIB)
})

test('an account with tiers has space only for their numbers of replicas', async () => {
  const account = { ...usage(0, 0), tiers: { R3: usage(30, 8) } }
  assert.equal((await capacityOf(account, 3)).bytes, 22 * GIB)
  const single = await capacityOf(account, 1)
  assert.throws(() => assertSpace(single, 1), { code: 'ServerUnfit', message: /found R3: set --replicas/ })
})

test('a tier reports its usage with replicas, and its limit without them', async () => {
  const account = { ...usage(0, 0), tiers: { R3: usage(100, 0, 3 * 35) } }
  assert.equal((await capacityOf(account, 3)).bytes, 65 * GIB)
})
