import assert from 'node:assert/strict'
import { test } from 'node:test'
import { applySync, leasesOf } from '#runtime/features/consumer-groups/group-actor.ts'
import { acknowledgedOffsets, PENDING_MAX } from '#runtime/features/consumer-groups/group-offsets.ts'
import type { GroupState, Sync } from '#runtime/features/consumer-groups/group-state.ts'

const empty: GroupState = {
  source: { type: 't' },
  generation: 1,
  offset: '0.0',
  pending: [],
  leases: [],
  lastLease: 0,
  handled: 0,
  deadLettered: 0,
}

function sync(state: GroupState, consumer: string, now: number, more: Partial<Sync> = {}): GroupState {
  return applySync(state, { consumer, generation: 1, concurrency: 8, leaseMs: 10, results: [], ...more }, now)
}

/** One event at each position after `after`, each of another actor. */
function range(after: number, to: number): Pick<Sync, 'read'> {
  const events = Array.from({ length: to - after }, (_, n) => ({
    offset: `${after + n + 1}.1`,
    actor: after + n,
  }))
  return { read: { after: after === 0 ? '0.0' : `${after}.1`, to: `${to}.1`, events } }
}

test('overlapping ranges add each event once, and a range after a gap adds none', () => {
  const state = [range(0, 9), range(5, 11), range(12, 14)].reduce((s, read) => sync(s, 'a', 0, read), empty)
  assert.deepEqual([state.pending.length, state.offset], [11, '11.1'])
})

test('the offset stops at the last event for which there is room', () => {
  assert.equal(sync(empty, 'a', 0, range(0, PENDING_MAX + 5)).offset, `${PENDING_MAX}.1`)
})

test('a result under an expired lease is ignored', () => {
  const moved = sync(sync(empty, 'a', 0, range(0, 1)), 'b', 10)
  assert.deepEqual(
    sync(moved, 'a', 10, { results: [{ lease: 1, offset: '1.1', outcome: 'handled' }] }),
    moved,
  )
})

test('events that lost two consumers are leased one at a time', () => {
  const once = sync(sync(empty, 'a', 0, range(0, 3)), 'b', 10)
  assert.equal(leasesOf(once, 'b').size, 3)
  assert.equal(leasesOf(sync(sync(once, 'c', 20), 'c', 21), 'c').size, 1)
})

test('after a new log, the group reads the positions again that a shorter journal has lost', () => {
  const events = ['3.1:0', '8.1:0'].map((offset, actor) => ({ offset, actor }))
  const start = { ...empty, shards: ['1.0:0', '4.0:1'], incarnation: 1 }
  const read = sync(start, 'a', 0, { ranges: [{ after: '1.0:0', to: '9.0:0', events }] })
  const { shards, pending } = sync(read, 'a', 0, {
    ranges: [],
    newLog: { shards: ['6.0:0', '7.0:1'], incarnation: 2 },
  })
  assert.deepEqual([shards, pending.map(({ offset }) => offset)], [['6.0:0', '4.0:1'], ['3.1:0']])
})

test("a result from before a restore does not acknowledge another consumer's lease with the same id", () => {
  const restored = sync({ ...empty, restore: 'r-1' }, 'new', 0, range(0, 1))
  const { pending } = sync(restored, 'old', 0, { results: [{ lease: 1, offset: '1.1', outcome: 'handled' }] })
  assert.deepEqual(pending, restored.pending)
})

test('a consumer of a removed group changes nothing in a new group of that name', () => {
  const recreated = { ...empty, generation: 2 }
  assert.deepEqual(sync(recreated, 'old', 0, range(0, 3)), recreated)
})

test('retention is held back by pending events, and by actors that are behind', () => {
  const hasRead = { ...empty, offset: '9.1' }
  assert.deepEqual(acknowledgedOffsets({ ...hasRead, pending: [{ offset: '5.1', actor: 1 }] }), ['5.0'])
  const behind = [{ actor: 1, offset: '3.0', last: '8.1' }]
  assert.deepEqual(acknowledgedOffsets({ ...hasRead, behind }), ['3.0'])
})

test('an actor that is behind gets each event once from overlapping ranges, and none from a range after a gap', () => {
  const offsets = ['1.1', '2.1', '3.1', '4.1']
  const catchUp = (state: GroupState, after: number, to: number) => {
    const events = offsets.slice(after, to).map(offset => ({ offset, actor: 1 }))
    return sync(state, 'a', 0, { ranges: [{ after: `${after}.1`, to: `${to}.1`, events, actors: [1] }] })
  }
  const start = { ...empty, offset: '9.1', behind: [{ actor: 1, offset: '1.0', last: '4.1' }] }
  const halfway = catchUp(start, 0, 2)
  assert.deepEqual(catchUp(halfway, 3, 4), halfway)
  const { pending, behind } = catchUp(halfway, 0, 4)
  assert.deepEqual([pending.map(({ offset }) => offset), behind], [offsets, []])
})
