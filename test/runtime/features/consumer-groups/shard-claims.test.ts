/** The rules by which a group grants claims, and by which claims limit its other consumers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { applySync, leasesOf } from '#runtime/features/consumer-groups/group-actor.ts'
import { PENDING_MAX } from '#runtime/features/consumer-groups/group-offsets.ts'
import type { ClaimRequest, GroupState, Sync } from '#runtime/features/consumer-groups/group-state.ts'

const LEASE_MS = 10
const empty: GroupState = {
  source: { type: 't' },
  generation: 1,
  offset: '0.0',
  shards: ['0.0:0', '0.0:1'],
  pending: [],
  leases: [],
  lastLease: 0,
  handled: 0,
  deadLettered: 0,
}

function sync(state: GroupState, consumer: string, now: number, more: Partial<Sync> = {}): GroupState {
  const defaults = { generation: 1, concurrency: 8, leaseMs: LEASE_MS, results: [], ranges: [] }
  return applySync(state, { consumer, ...defaults, ...more }, now)
}

const session = { member: 'm', life: '1' }

function claim(shards: number[], more: Partial<ClaimRequest> = {}): Pick<Sync, 'claim'> {
  return { claim: { shards, member: session, gone: [], begun: [], ...more } }
}

const holders = ({ claims = [] }: GroupState) => claims.map(({ consumer, shards }) => `${consumer}:${shards}`)
const claimed = sync(empty, 'a', 0, claim([0]))
const oneEvent = { ranges: [{ after: '0.0:0', to: '2.0:0', events: [{ offset: '1.1:0', actor: 1 }] }] }
const oneHandled = { ranges: [{ after: '0.0:0', to: '2.0:0', events: [], handled: ['1.1:0'] }] }

test('a shard goes to another consumer only once its claim is released, expired, or of a member that is gone', () => {
  assert.deepEqual(holders(sync(claimed, 'b', LEASE_MS - 1, claim([0, 1]))), ['a:0', 'b:1'])
  assert.deepEqual(holders(sync(sync(claimed, 'a', 1, claim([])), 'b', 1, claim([0]))), ['b:0'])
  assert.deepEqual(holders(sync(claimed, 'b', LEASE_MS, claim([0]))), ['b:0'])
  assert.deepEqual(holders(sync(claimed, 'b', 1, claim([0], { gone: [session] }))), ['b:0'])
})

test('a late report that a member is gone does not end the claim of its next session', () => {
  const claimedAnew = sync(claimed, 'a', 1, claim([0], { member: { ...session, life: '2' } }))
  assert.deepEqual(holders(sync(claimedAnew, 'b', 2, claim([0], { gone: [session] }))), ['a:0'])
})

test('other consumers can neither report nor lease the events of a claimed shard', () => {
  assert.deepEqual(sync(claimed, 'b', 1, oneEvent).pending, [])
  const reported = sync(claimed, 'a', 1, { ...oneEvent, concurrency: 0 })
  assert.equal(leasesOf(sync(reported, 'b', 1), 'b').size, 0)
  assert.equal(leasesOf(sync(reported, 'b', LEASE_MS), 'b').size, 1)
})

test('handled events are counted once, and only under a claim', () => {
  assert.equal(sync(sync(claimed, 'a', 1, oneHandled), 'a', 2, oneHandled).handled, 1)
  assert.deepEqual(sync(claimed, 'a', LEASE_MS, oneHandled).shards, empty.shards)
})

test('a group that takes only a part of a range counts the handled events of that part', () => {
  const pending = Array.from({ length: PENDING_MAX - 1 }, (_, n) => ({ offset: `${n + 1}.1:1`, actor: -n }))
  const events = [2, 4].map(position => ({ offset: `${position}.1:0`, actor: position }))
  const ranges = [{ after: '0.0:0', to: '6.0:0', events, handled: ['1.1:0', '3.1:0', '5.1:0'] }]
  const { handled, shards } = sync({ ...claimed, pending }, 'a', 1, { ranges })
  assert.deepEqual([handled, shards?.[0]], [1, '2.1:0'])
})

test('an event whose handler was called is leased alone, even to a consumer without room', () => {
  const events = ['1.1:0', '1.2:0'].map(offset => ({ offset, actor: 1 }))
  const ranges = [{ after: '0.0:0', to: '2.0:0', events }]
  const { pending } = sync(claimed, 'a', 1, { ranges, concurrency: 0, ...claim([0], { begun: ['1.1:0'] }) })
  assert.deepEqual(
    pending.map(({ lease }) => lease),
    [1, undefined],
  )
})

test('a retried dead letter waits for the claims of all others, since its offset may name the wrong shard', () => {
  const retried = { ...claimed, pending: [{ offset: '1.1:1', actor: 1, retried: {} }] }
  assert.equal(leasesOf(sync(retried, 'b', 1), 'b').size, 0)
  assert.equal(leasesOf(sync(sync(retried, 'a', 1, { ...claim([]), concurrency: 0 }), 'b', 1), 'b').size, 1)
})
