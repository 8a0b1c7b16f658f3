/** Faults of servers, buckets, connections and clocks: no member wrongly loses a shard, and no shard has two owners. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { type KV, Kvm } from '@nats-io/kv'
import { limits } from '#actors/limits/limits.ts'
import { isRevisionConflict, openBucket } from '#cluster/members/buckets.ts'
import { LeaseCell } from '#cluster/members/lease-cell.ts'
import { LeaseRenewal } from '#cluster/members/lease-renewal.ts'
import { sessionOf } from '#cluster/members/member-record.ts'
import { OwnersFixture, type ShardOwner, tenuresOf, until } from '#test/support/cluster-member.ts'
import { between, type Link } from '#test/support/faults/link.ts'
import { connectionTo } from '#test/support/nats/nats-fixture.ts'
import { shortLease, TIMEOUT_MS } from '#test/support/timeouts.ts'
import { until as untilFound } from '#test/support/until.ts'

const SHARDS = 16
/** For tests that assert a valid lease. With the default, a stall of 1.8 seconds just before a heartbeat lets it lapse. */
const STEADY = { leaseMs: 4_500 }

async function settled(owners: readonly ShardOwner[]): Promise<void> {
  const isOwned = (shard: number): boolean =>
    owners.filter(one => one.membership.wanted().own.has(shard) && one.owned.includes(shard)).length === 1
  await until(
    `${owners.length} members own ${SHARDS} shards`,
    () =>
      Array.from({ length: SHARDS }, (_, shard) => shard).every(isOwned) &&
      // A member that has not yet seen a new member still wants and owns the shards assigned to it.
      owners.every(one => one.owned.length === one.membership.wanted().own.size) &&
      owners.reduce((sum, one) => sum + one.owned.length, 0) === SHARDS,
  )
}

/** A lease that was last renewed before this call has expired afterwards. Timers may fire a little early. */
const leaseElapsed = () => delay(limits.leaseMs + 10)

const epochs = (owners: readonly ShardOwner[]): [string, number, number][] =>
  owners.flatMap(one =>
    [...one.membership.epochs].map(([s, e]) => [one.membership.id, s, e] as [string, number, number]),
  )

test('a server outage longer than a lease: leases lapse, then resume with the same shards', async t => {
  const fixture = await OwnersFixture.open(t, { shards: SHARDS })
  const owners = [await fixture.join('a'), await fixture.join('b')]
  await settled(owners)
  const before = epochs(owners)
  await fixture.server.kill()
  await leaseElapsed()
  assert.deepEqual(
    owners.map(one => one.membership.isValid()),
    [false, false],
  )
  assert.match(JSON.stringify(owners[0]?.membership.validity()), /has not renewed its lease of 3000 ms/)
  await delay(limits.leaseMs / 2)
  await fixture.server.restart()
  const back = performance.now()
  await settled(owners)
  t.diagnostic(`all leases hold again ${Math.round(performance.now() - back)} ms after the server is back`)
  await delay(limits.leaseMs + 500)
  assert.deepEqual(epochs(owners), before)
  tenuresOf(fixture.samples)
})

test('a timely heartbeat is reported as routine, and the renewal of an overdue lease as news', async t => {
  const fixture = await OwnersFixture.open(t, { shards: SHARDS })
  const owner = await fixture.join('a')
  const { membership } = owner
  await settled([owner])
  const reports = new Set<string>()
  membership.onChange(isRoutine => {
    if (membership.isValid()) reports.add(isRoutine ? 'routine' : 'news')
  })
  await until('a heartbeat is routine', () => reports.has('routine'))
  await fixture.server.kill()
  await until('the lease is overdue', () => !membership.isValid())
  reports.clear()
  await fixture.server.restart()
  await until('the renewal is reported', () => reports.size > 0)
  assert.equal([...reports][0], 'news')
})

test('the bucket of shards is deleted: members rewrite it and keep their shards', async t => {
  const fixture = await OwnersFixture.open(t, { shards: SHARDS })
  const owners = [await fixture.join('a'), await fixture.join('b')]
  await settled(owners)
  const before = epochs(owners)
  const nc = await connectionTo(t, fixture.server.url)
  await new Kvm(nc).open('perdure_shards').then(kv => kv.destroy())
  await delay(limits.leaseMs)
  assert.deepEqual(epochs(owners), before)
  const table = await untilFound(() => new Kvm(nc).open('perdure_shards'))
  for (const [member, shard, epoch] of before) {
    const entry = await untilFound(async () => (await table.get(String(shard))) ?? undefined)
    const record = entry.json<{ owner: string; epoch: number }>()
    assert.deepEqual([record.owner, record.epoch], [member, epoch])
  }
  // A new member learns the owners from the rewritten bucket.
  const c = await fixture.join('c')
  await settled([...owners, c])
  tenuresOf(fixture.samples)
})

test('the bucket of members is deleted: all get a new lease, and no shard changes its owner', async t => {
  const fixture = await OwnersFixture.open(t, { shards: SHARDS })
  const owners = [await fixture.join('a'), await fixture.join('b')]
  await settled(owners)
  const before = epochs(owners)
  const nc = await connectionTo(t, fixture.server.url)
  await new Kvm(nc).open('perdure_members').then(kv => kv.destroy())
  const gone = performance.now()
  await until('the leases are new', () =>
    epochs(owners).every(([, shard, epoch]) => epoch > (before.find(b => b[1] === shard)?.[2] ?? 0)),
  )
  await settled(owners)
  t.diagnostic(`owned again under new leases ${Math.round(performance.now() - gone)} ms after the deletion`)
  await delay(limits.leaseMs + 500)
  const owner = (list: [string, number, number][]): string[] =>
    list.map(([id, shard]) => `${id}/${shard}`).sort()
  assert.deepEqual(owner(epochs(owners)), owner(before))
  tenuresOf(fixture.samples)
})

async function linkTo(t: TestContext, url: string): Promise<Link> {
  const link = await between(url)
  t.after(() => link.close())
  return link
}

test('a renewal counts from before its write was sent, and is refused once others removed the key', async t => {
  const fixture = await OwnersFixture.open(t, { shards: SHARDS })
  const link = await linkTo(t, fixture.server.url)
  const nc = await connectionTo(t, link.url)
  const kv = await openBucket(nc, 'perdure_members', 1)
  const cell = new LeaseCell()
  const told: string[] = []
  const deps = {
    kv,
    cell,
    replyTimeoutMs: TIMEOUT_MS,
    onSession: ({ losses }: { losses: number }) => told.push(`session after ${losses}`),
    onLost: (reason: string) => told.push(reason),
  }
  const about = { id: 'a', since: 1, program: 'p', host: 'h', pid: 1, versions: {}, weight: 1 }
  const renewal = new LeaseRenewal(deps, { ...about, draining: false, skewed: false })
  assert.equal(await renewal.beat(), true)
  await link.partition()
  const slow = renewal.beat()
  // Timers may fire a little early.
  await delay(610)
  await link.heal()
  assert.equal(await slow, true)
  assert.equal(cell.isFresh(600, 0), false)
  assert.equal(cell.isFresh(TIMEOUT_MS, 0), true)

  await kv.purge('a')
  assert.equal(await renewal.beat(), false)
  assert.equal(cell.isFresh(TIMEOUT_MS, cell.losses), false)
  assert.equal(await renewal.beat(), true)
  assert.equal(cell.isFresh(TIMEOUT_MS, 1), true)
  assert.deepEqual(told, [
    'session after 0',
    'its key was removed: other members considered it dead, or the bucket was recreated',
    'session after 1',
  ])

  // A write then has no responder, as during an election.
  await kv.destroy()
  await assert.rejects(renewal.beat(), /not acknowledged: no NATS server serves the bucket now/)
})

/** The lease of one process of a member. It sends a heartbeat only when the test calls `beat`. */
function renewalOf(kv: KV, id: string, pid: number): LeaseRenewal {
  return new LeaseRenewal(
    { kv, cell: new LeaseCell(), replyTimeoutMs: TIMEOUT_MS, onSession() {}, onLost() {} },
    { id, pid, since: 1, program: 'p', host: 'h', versions: {}, weight: 1, draining: false, skewed: false },
  )
}

test("a member does not yield to its predecessor's heartbeats from a replica that lags", async t => {
  const fixture = await OwnersFixture.open(t, { shards: SHARDS })
  const kv = await openBucket(await connectionTo(t, fixture.server.url), 'perdure_members', 1)
  const [killed, restarted] = [renewalOf(kv, 'a', 1), renewalOf(kv, 'a', 2)]
  const heartbeat = () => killed.beat().then(() => kv.get('a'))
  const stale = [await heartbeat(), await heartbeat()]
  await restarted.beat()
  await kv.purge('a')
  assert.equal(await restarted.beat(), false)
  for (const entry of stale) {
    t.mock.method(kv, 'get', async () => entry, { times: 1 })
    assert.equal(await restarted.beat(), false)
  }
  assert.equal(await restarted.beat(), true)
})

test('a process that stops late leaves the key to its successor with the same id', async t => {
  const fixture = await OwnersFixture.open(t, { shards: 1 })
  const kv = await openBucket(await connectionTo(t, fixture.server.url), 'perdure_members', 1)
  const [stopping, successor] = [renewalOf(kv, 'a', 1), renewalOf(kv, 'a', 2)]
  await stopping.beat()
  await successor.beat()
  await stopping.end()
  assert.equal(await successor.beat(), true)
  await successor.end()
  assert.equal((await kv.get('a'))?.operation, 'PURGE')
})

test('a silent member keeps its key if its heartbeat reaches the server before its removal does', async t => {
  const fixture = await OwnersFixture.open(t, { shards: 1, limits: shortLease(1_500) })
  await fixture.join('a')
  const kv = await openBucket(await connectionTo(t, fixture.server.url), 'perdure_members', 1)
  const purge = kv.purge.bind(kv)
  // The removals that member a asks for are held back, and the test sends the first one after the next heartbeat.
  const removals: Parameters<KV['purge']>[] = []
  const holdBack = async (...removal: Parameters<KV['purge']>) => void removals.push(removal)
  t.mock.method(Object.getPrototypeOf(kv) as KV, 'purge', holdBack)
  const silent = renewalOf(kv, 'b', 1)
  await silent.beat()
  const removal = await untilFound(() => removals[0])
  assert.equal(await silent.beat(), true)
  await assert.rejects(purge(...removal), isRevisionConflict)
  assert.equal(await silent.beat(), true)
})

test('a member whose watch is cut off declares no member dead, and still renews its own lease', async t => {
  const fixture = await OwnersFixture.open(t, { shards: SHARDS, limits: STEADY })
  const a = await fixture.join('a')
  const link = await linkTo(t, fixture.server.url)
  const b = await fixture.join('b', {
    cluster: { servers: link.url },
    heartbeats: { servers: fixture.server.url },
  })
  await settled([a, b])
  const before = epochs([a, b])
  await link.partition()
  await delay(STEADY.leaseMs * 2)
  assert.equal(b.membership.isValid(), true)
  assert.deepEqual(
    b.membership
      .members()
      .map(one => one.id)
      .sort(),
    ['a', 'b'],
  )
  await link.heal()
  await settled([a, b])
  await delay(STEADY.leaseMs / 2)
  assert.deepEqual(epochs([a, b]), before)
  tenuresOf(fixture.samples)
})

test('a member loses its shards if only its heartbeats are cut off', async t => {
  const fixture = await OwnersFixture.open(t, { shards: SHARDS })
  const a = await fixture.join('a')
  const link = await linkTo(t, fixture.server.url)
  const b = await fixture.join('b', { heartbeats: { servers: link.url } })
  await settled([a, b])
  await link.partition()
  await leaseElapsed()
  assert.equal(b.membership.isValid(), false)
  await until('a owns all', () => a.owned.length === SHARDS)
  assert.equal(b.membership.isValid(), false)
  assert.deepEqual(b.membership.claimable(), [])
  await link.heal()
  await settled([a, b])
  tenuresOf(fixture.samples)
})

test('epochs grow, and each is granted to one member, under concurrent claims', async t => {
  const fixture = await OwnersFixture.open(t, { shards: SHARDS })
  const owners = [await fixture.join('a'), await fixture.join('b'), await fixture.join('c')]
  await settled(owners)
  const claims: { shard: number; epoch: number }[] = []
  const since = performance.now()
  const isOver = () => claims.length > 50 || performance.now() - since > TIMEOUT_MS
  const race = async (owner: ShardOwner, shard: number): Promise<void> => {
    while (!isOver()) {
      const epoch = await owner.membership.claim(shard)
      if (epoch !== undefined) {
        assert.ok(epoch > (claims.filter(one => one.shard === shard).at(-1)?.epoch ?? 0))
        claims.push({ shard, epoch })
      }
      await owner.membership.release(shard)
      await delay(1)
    }
  }
  await Promise.all(owners.flatMap(owner => [0, 1, 2, 3].map(shard => race(owner, shard))))
  for (const shard of [0, 1, 2, 3]) {
    const of = claims.filter(one => one.shard === shard)
    assert.equal(new Set(of.map(one => one.epoch)).size, of.length, `shard ${shard}: an epoch twice`)
  }
  t.diagnostic(`${claims.length} claims won by racing members in ${Math.round(performance.now() - since)} ms`)
  assert.ok(claims.length > 50)
  await settled(owners)
  tenuresOf(fixture.samples)
})

test('a new member of an old cluster waits a lease before it trusts an empty shard table', async t => {
  const fixture = await OwnersFixture.open(t, { shards: SHARDS, foundedMs: Date.now() - 3600_000 })
  const begun = performance.now()
  const a = await fixture.join('a')
  assert.deepEqual(a.membership.claimable(), [])
  await settled([a])
  const took = performance.now() - begun
  assert.ok(took >= limits.leaseMs - 100, `claimed after ${took} ms`)
})

test('a shard held by a session of a deleted members bucket eventually becomes free', async t => {
  const fixture = await OwnersFixture.open(t, { shards: 1 })
  const nc = await connectionTo(t, fixture.server.url)
  const table = await new Kvm(nc).create('perdure_shards')
  const life = sessionOf('2020-01-01T00:00:00Z', 7)
  await table.put('0', JSON.stringify({ owner: 'gone', life, epoch: 41, since: 0 }))
  const a = await fixture.join('a')
  assert.deepEqual(a.membership.owner(0), { member: 'gone', epoch: 41 })
  await until('a owns it', () => a.owned.length === 1)
  assert.deepEqual(a.membership.owner(0), { member: 'a', epoch: 42 })
})

test('blocking the main thread for longer than a lease costs a member no shard', async t => {
  const fixture = await OwnersFixture.open(t, { shards: SHARDS, limits: STEADY })
  const owners = [await fixture.join('a'), await fixture.join('b')]
  await settled(owners)
  const before = epochs(owners)
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, STEADY.leaseMs * 1.5)
  assert.deepEqual(
    owners.map(one => one.membership.isValid()),
    [true, true],
  )
  await delay(STEADY.leaseMs + 500)
  assert.deepEqual(epochs(owners), before)
})
