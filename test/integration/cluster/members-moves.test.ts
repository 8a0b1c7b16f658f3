/** Members that join and leave voluntarily: which shards move, how fast, and that no shard has two owners. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { Kvm } from '@nats-io/kv'
import { assign } from '#cluster/members/assignment.ts'
import { gapsMs, OwnersFixture, type ShardOwner, tenuresOf, until } from '#test/support/cluster-member.ts'
import { connectionTo, jetstreamOf } from '#test/support/nats/nats-fixture.ts'
import { NEVER_MS, stopwatch } from '#test/support/timeouts.ts'
import { ended } from '#test/support/until.ts'

const SHARDS = 64

const ownersOf = (ids: readonly string[]): (string | undefined)[] =>
  assign(
    ids.map(id => ({ id })),
    SHARDS,
  ).map(shardAssignment => shardAssignment.owner)

const isSettled = (owners: readonly ShardOwner[]): boolean => {
  const wanted = ownersOf(owners.map(one => one.membership.id))
  return owners.every(one => {
    const id = one.membership.id
    return wanted.every((owner, shard) => one.owned.includes(shard) === (owner === id))
  })
}

/** With these limits a shard moves only if its owner hands it over. */
const NO_EXPIRY = { leaseMs: NEVER_MS, leaveMsMax: NEVER_MS }

test('one member, three, two: only reassigned shards move, and none waits for a lease to expire', async t => {
  const fixture = await OwnersFixture.open(t, { shards: SHARDS, limits: NO_EXPIRY })
  const all = fixture.owners
  const released = (): number => all.reduce((sum, one) => sum + one.released, 0)
  const moved = (from: readonly string[], to: readonly string[]): number => {
    const [before, after] = [ownersOf(from), ownersOf(to)]
    return before.filter((owner, shard) => owner !== after[shard]).length
  }

  const elapsedMs = stopwatch()
  const a = await fixture.join('a')
  await until('a owns all', () => isSettled([a]))
  t.diagnostic(`first member owns ${SHARDS} shards ${elapsedMs()} ms after its start`)

  const b = await fixture.join('b')
  await until('a and b share', () => isSettled([a, b]))
  assert.equal(released(), moved(['a'], ['a', 'b']))

  const c = await fixture.join('c')
  await until('a, b and c share', () => isSettled([a, b, c]))
  assert.equal(released(), moved(['a'], ['a', 'b']) + moved(['a', 'b'], ['a', 'b', 'c']))
  // Members learn of each other's claims asynchronously.
  await until('a knows who owns how many', () =>
    isDeepStrictEqual(
      a.membership
        .members()
        .map(one => [one.id, one.shards.length])
        .sort(),
      all.map(one => [one.membership.id, one.owned.length]).sort(),
    ),
  )

  const leaving = performance.now()
  await ended(b.leave())
  t.diagnostic(`b handed over its shards and left in ${Math.round(performance.now() - leaving)} ms`)
  await until('a and c share', () => isSettled([a, c]))
  assert.equal(
    released(),
    moved(['a'], ['a', 'b']) + moved(['a', 'b'], ['a', 'b', 'c']) + moved(['a', 'b', 'c'], ['a', 'c']),
  )
  await until('a knows who is left', () => {
    const ids = a.membership.members().map(one => one.id)
    return isDeepStrictEqual(ids.sort(), ['a', 'c'])
  })

  const gaps = gapsMs(tenuresOf(fixture.samples))
  assert.equal(gaps.length, released())
  const sorted = gaps.sort((x, y) => x - y)
  const [middle, most] = [sorted[gaps.length >> 1] ?? 0, sorted.at(-1) ?? 0]
  t.diagnostic(
    `${gaps.length} hand-overs: without an owner for ${middle.toFixed(1)} ms in the middle, ${most.toFixed(1)} ms at most`,
  )
  assert.deepEqual(fixture.warnings, [])
})

test('moves are rate-limited on both sides', async t => {
  const fixture = await OwnersFixture.open(t, { shards: SHARDS, drainMs: 30 })
  const a = await fixture.join('a', { limits: { shardMovesMax: 2 } })
  await until('a owns all', () => isSettled([a]))
  let atOnce = 0
  const stop = a.membership.onChange(() => {
    atOnce = Math.max(atOnce, a.membership.handOvers().length)
  })
  const b = await fixture.join('b')
  await until('a and b share', () => isSettled([a, b]))
  stop()
  assert.equal(atOnce, 2)
})

test('the only member leaves without waiting, and the next member owns all shards at once', async t => {
  const fixture = await OwnersFixture.open(t, { shards: SHARDS, limits: NO_EXPIRY })
  const a = await fixture.join('a')
  await until('a owns all', () => isSettled([a]))
  await ended(a.leave())
  assert.equal(a.membership.isValid(), false)
  const b = await fixture.join('b')
  await until('b owns all', () => isSettled([b]))
  const tenures = tenuresOf(fixture.samples)
  assert.ok(tenures.filter(one => one.member === 'b').every(one => one.epoch === 2))
})

test('after a failure the standbys take over, and planned moves then even the shards out', async t => {
  const fixture = await OwnersFixture.open(t, { shards: SHARDS, limits: NO_EXPIRY })
  const ids = ['a', 'b', 'c', 'd']
  for (const id of ids) await fixture.join(id)
  await until('all share', () => isSettled(fixture.owners))
  const [failed, ...survivors] = fixture.owners as [ShardOwner, ...ShardOwner[]]
  const epochs = [...failed.membership.epochs]
  const before = assign(
    ids.map(id => ({ id })),
    SHARDS,
  )
  assert.ok(epochs.some(([shard]) => before[shard]?.standby !== ownersOf(ids.slice(1))[shard]))
  await failed.membership.abandon()
  // As when its lease has expired.
  const bucket = await new Kvm(jetstreamOf(await connectionTo(t, fixture.server.url))).open('perdure_members')
  await bucket.purge('a')
  await until('the survivors share', () => isSettled(survivors))
  const tenures = tenuresOf(fixture.samples)
  for (const [shard, epoch] of epochs)
    assert.equal(
      tenures.find(next => next.shard === shard && next.epoch > epoch)?.member,
      before[shard]?.standby,
    )
})

test('a member that has lost a shard asks for it only when it has caught up again', async t => {
  const fixture = await OwnersFixture.open(t, { shards: SHARDS, limits: NO_EXPIRY })
  const a = await fixture.join('a')
  await until('a owns all', () => isSettled([a]))
  const b = await fixture.join('b')
  await until('a and b share', () => isSettled([a, b]))
  // It would ask for them in this order.
  const [lagging, current] = b.owned.sort((one, other) => one - other) as [number, number]
  for (const shard of [lagging, current]) {
    b.behind.add(shard)
    await b.membership.release(shard, { to: 'a' })
    await until('a has taken over', () => a.owned.includes(shard))
  }
  const { released } = a
  const catchUp = (shard: number) => {
    b.behind.delete(shard)
    b.membership.ready(shard)
  }
  catchUp(current)
  await until('b has one back', () => b.owned.includes(current))
  assert.equal(a.released, released + 1)
  assert.ok(a.owned.includes(lagging))
  catchUp(lagging)
  await until('b has both back', () => isSettled([a, b]))
})

test('an owner stops trusting its lease a margin before others may take its shards', async t => {
  const leaseMs = 3_600_000
  const leaseMarginMs = 600_000
  const fixture = await OwnersFixture.open(t, { shards: 1, limits: { leaseMs, leaseMarginMs } })
  const owner = await fixture.join('a')
  await until('it owns the shard', () => owner.owned.length === 1)
  // Only the wall clock advances while a machine sleeps.
  const ownedAfterSleep = (ms: number) => {
    const wakesAt = Date.now() + ms
    const now = t.mock.method(Date, 'now', () => wakesAt)
    const { owned } = owner
    now.mock.restore()
    return owned
  }
  assert.deepEqual(ownedAfterSleep(leaseMs / 2), [0])
  assert.deepEqual(ownedAfterSleep(leaseMs - leaseMarginMs / 2), [])
})
