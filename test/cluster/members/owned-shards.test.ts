/** When a shard may be claimed. test/integration/cluster/members-faults.test.ts has the claims on a real server. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import { OwnedShards, type OwnedShardsDeps } from '#cluster/members/owned-shards.ts'

test('a shard whose owner was in a lost members bucket is free only at a heartbeat after two leases', () => {
  const observedMs = 1_000
  const failureDetector = { get: () => undefined, isOver: () => false, ownObservedMs: observedMs }
  const shards = new OwnedShards({
    me: 'new',
    limits,
    failureDetector,
    clock: { elapsed: () => observedMs + 10 * limits.leaseMs },
    table: { get: () => ({ value: { owner: 'old', life: 'lost', epoch: 1, since: 0 }, observedMs }) },
  } as unknown as OwnedShardsDeps)
  const isFreeAtHeartbeat = (leases: number) => {
    failureDetector.ownObservedMs = observedMs + leases * limits.leaseMs
    return shards.isFree(0)
  }
  assert.deepEqual([0, 1, 1.9, 2].map(isFreeAtHeartbeat), [false, false, false, true])
})

// Otherwise shard-transfers.ts would take the entry for that of a claim whose reply was lost, and release the shard.
test('from the write of a claim on, the shard is at every moment either being written or owned', async () => {
  let entry = { value: { epoch: 1 }, observedMs: 0 }
  const shards = new OwnedShards({
    me: 'me',
    limits,
    clock: { elapsed: () => 0, now: () => 0 },
    session: () => 'session',
    onChange() {},
    table: {
      get: () => entry,
      async write(_: number, value: { epoch: number }) {
        entry = { value, observedMs: 0 }
        return true
      },
    },
  } as unknown as OwnedShardsDeps)
  const claim = shards.claim(0, 0)
  for (let microtask = 0; microtask < 20; microtask++) {
    assert.ok(shards.isWriting(0) || shards.epochs.has(0), `neither after ${microtask} microtasks`)
    await Promise.resolve()
  }
  assert.equal(await claim, 2)
})
