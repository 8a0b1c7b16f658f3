/** Members on two hosts: each host has every history, and a journal is deleted only when two other members have all of it. */
import assert from 'node:assert/strict'
import { cpSync, existsSync, rmSync, writeFileSync } from 'node:fs'
import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { Kvm } from '@nats-io/kv'
import type { Finding } from '#actors/contract/system.ts'
import { type Limits, limitsWith } from '#actors/limits/limits.ts'
import { LogFloors } from '#cluster/checkpoints/log-floor.ts'
import { shardOf } from '#cluster/connection/names.ts'
import { assign } from '#cluster/members/assignment.ts'
import { type ClusterAccess, openCluster } from '#runtime/api/nats/connect-cluster.ts'
import { thisProcess } from '#runtime/compose.ts'
import { readMemberFile, shardsIn } from '#runtime/core/shard/directory-mode.ts'
import { mintCommandId } from '#runtime/core/util/command-id.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { backupCluster } from '#runtime/hosts/backup/cluster-backup.ts'
import { copiesOf } from '#runtime/hosts/member/api/member-replies.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { clusterFindings } from '#runtime/hosts/member/doctor/cluster-findings.ts'
import { extentOf } from '#runtime/hosts/member/shards/journal-extent.ts'
import { isSoak } from '#test/support/effort.ts'
import { strict } from '#test/support/http-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { UNTIL_DRAINED } from '#test/support/members.ts'
import { add, RepairFixture } from '#test/support/repair-fixture.ts'
import { inspectionLimits, NEVER_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const SHARDS = [0, 1, 2, 3]
/** The first letter of a member's id is its host. */
const MEMBERS = ['a1', 'b1', 'a2', 'b2']
const LIMITS = { movedJournalMs: 50, movedJournalAfterLeaveMs: NEVER_MS, ...UNTIL_DRAINED }
const clock = new SystemClock()
const limits = limitsWith(inspectionLimits)
const keyIn = (shard: number, prefix = 'old') =>
  [...'abcdefgh'].map(end => prefix + end).find(key => shardOf(`strict/${key}`, SHARDS.length) === shard)!

const accessTo = (servers: string) =>
  openCluster({ cluster: { servers }, clock, limits, mintId: mintCommandId })

const purged = temporaryDirectory()
after(() => purged.remove())
let saving: Promise<void> | undefined

/** Saves the server's store and the directory of `a1`. The log no longer has the entries of the old actors, so only journals do. */
async function savePurgedCluster(t: TestContext): Promise<void> {
  const fixture = await RepairFixture.open(t, [strict])
  const checkpoints = { checkpointCheckMs: 50, checkpointEntriesMin: 5, checkpointEntriesPerActor: 1 }
  const first = await fixture.start(
    'a1',
    // The setting stays with the cluster, so that only members have the histories.
    { shards: SHARDS.length, checkpointHistory: false },
    { ...LIMITS, ...checkpoints },
    { host: 'a' },
  )
  const access = await accessTo(fixture.server.url)
  const floors = new LogFloors(access.connection, access.layout)
  const purge = async (shard: number) => {
    await add(first, keyIn(shard), 3)
    const journal = first.shard(shard)!.journal!
    // A checkpoint includes the entries that are not materialized.
    journal.materialize()
    await until(() => journal.backlog().segments === 0 || undefined)
    const { position } = journal
    await until(async () => {
      await add(first, keyIn(shard, 'filler'), 3)
      return ((await floors.get(shard))?.position ?? 0) > position || undefined
    })
  }
  await Promise.all(SHARDS.map(purge)).finally(() => access.close())
  await fixture.stop('a1')
  await fixture.server.kill()
  await cp(fixture.server.storeDir, join(purged.path, 'nats'), { recursive: true })
  await cp(fixture.path('a1'), join(purged.path, 'a1'), { recursive: true })
}

class Hosts {
  readonly members = new Map<string, ClusterMember>()
  fixture!: RepairFixture
  access!: ClusterAccess

  /** Starts those members on a copy of the purged cluster. */
  static async open(t: TestContext, ids: readonly string[]): Promise<Hosts> {
    saving ??= savePurgedCluster(t)
    await saving
    const hosts = new Hosts()
    t.after(() => Promise.all([hosts.access.close(), hosts.stopTogether()]))
    hosts.fixture = await RepairFixture.open(t, [strict])
    const { server } = hosts.fixture
    await server.kill()
    rmSync(server.storeDir, { recursive: true })
    await cp(join(purged.path, 'nats'), server.storeDir, { recursive: true })
    await cp(join(purged.path, 'a1'), hosts.fixture.path('a1'), { recursive: true })
    await server.restart()
    hosts.access = await accessTo(server.url)
    for (const id of ids) await hosts.start(id)
    await hosts.settled()
    return hosts
  }

  async start(id: string, more: Partial<Limits> = {}, zone?: string): Promise<ClusterMember> {
    const member = await this.fixture.start(
      id,
      { shards: SHARDS.length, zone },
      { ...LIMITS, ...more },
      { host: id[0] },
    )
    this.members.set(id, member)
    return member
  }

  stopTogether(): Promise<unknown> {
    return Promise.all([...this.members.values()].map(member => member.stop()))
  }

  /** They hand nothing over, and their disks are gone. Removing their keys spares the wait for their leases. */
  async lose(ids: readonly string[]): Promise<void> {
    const bucket = await new Kvm(this.access.connection.js).open(this.access.layout.names.membersBucket)
    for (const id of ids) this.members.get(id)!.fail(new Error('the machine is lost'))
    await Promise.all(ids.map(id => this.fixture.stop(id)))
    for (const id of ids) {
      this.members.delete(id)
      rmSync(this.fixture.path(id), { recursive: true })
      await bucket.purge(id)
    }
  }

  /** Waits until every member runs exactly the shards that are assigned to it, with whole histories. */
  settled(): Promise<true> {
    const isSettled = ({ membership, owned, shards }: ClusterMember) => {
      const { own, standby } = membership.wanted()
      return (
        membership.members().length === this.members.size &&
        String(owned.toSorted()) === String([...own]) &&
        String(shards.map(({ number }) => number).sort()) === String([...own, ...standby].sort()) &&
        shards.every(({ journal }) => journal?.historyFrom === 1 && journal.position > 0)
      )
    }
    return until(
      () => [...this.members.values()].every(isSettled) || undefined,
      () => JSON.stringify(this.fixture.warnings.slice(-9)),
    )
  }

  journals(): string[] {
    return [...this.members.keys()].flatMap(id =>
      shardsIn(this.fixture.path(id)).map(shard => `${shard} on ${id}`),
    )
  }

  deleted(): Promise<true> {
    return until(
      () => this.journals().length === 2 * SHARDS.length || undefined,
      () => String(this.journals()),
    )
  }

  async assertWhole(): Promise<void> {
    await this.settled()
    const [member] = this.members.values()
    for (const shard of SHARDS) {
      const seqs = []
      for await (const { seq } of member!.actor(strict, keyIn(shard)).history()) seqs.push(seq)
      assert.deepEqual(seqs, [1, 2, 3, 4])
    }
  }

  /** A member cannot send a journal while a file is in the place of its copies. Returns a function that removes the files. */
  blockTransfers(): () => void {
    const files = [...this.members.keys()].map(id => join(this.fixture.path(id), 'transfers'))
    const remove = () => {
      for (const file of files) rmSync(file, { recursive: true, force: true })
    }
    remove()
    for (const file of files) writeFileSync(file, '')
    return remove
  }

  async zoneWarning(): Promise<string | undefined> {
    return (await this.finding('zones'))?.found
  }

  async finding(subject: string): Promise<Finding | undefined> {
    const findings = await clusterFindings(
      { ...this.access, clock },
      { cluster: { servers: this.fixture.server.url } },
    )
    return findings.find(({ about }) => about === subject)
  }
}

for (const host of isSoak ? ['a', 'b'] : ['a'])
  test(`every history is whole when host ${host} is lost with its disks, after a move and during one`, async t => {
    const lost = MEMBERS.filter(id => id[0] === host)
    const hosts = await Hosts.open(t, ['a1', 'b1'])
    const unblock = hosts.blockTransfers()
    const arrivals = [await hosts.start('a2'), await hosts.start('b2')]
    await until(
      () =>
        arrivals.every(({ shards }) => shards.some(({ journal }) => journal!.historyFrom > 1)) || undefined,
    )
    await hosts.lose(lost)
    unblock()
    await hosts.assertWhole()
    assert.match(
      (await hosts.zoneWarning())!,
      /^4 of 4 shards have their owner and their standby on one host/,
    )

    for (const id of lost) await hosts.start(id)
    await hosts.settled()
    await hosts.deleted()
    assert.equal(await hosts.zoneWarning(), undefined)
    await hosts.lose(lost)
    await hosts.assertWhole()
  })

test('the doctor lists the zones, and warns of a member without one', async t => {
  const hosts = await Hosts.open(t, ['a1'])
  assert.equal(await hosts.finding('zone names'), undefined)
  await hosts.fixture.stop('a1')
  await hosts.start('a1', {}, 'west')
  await hosts.start('b1', {}, 'West')
  assert.equal((await hosts.finding('zone names'))?.verdict, 'good')
  await hosts.start('c1')
  const { verdict, found } = (await hosts.finding('zone names'))!
  assert.deepEqual([verdict, found], ['poor', "'West': b1; 'west': a1; none: c1"])
})

test("a killed member's shards go to their standbys, and stopping members deletes nothing", async t => {
  const hosts = await Hosts.open(t, MEMBERS)
  await hosts.deleted()
  const placed = MEMBERS.map(id => ({ id, host: id[0] }))
  const [withZones, without] = [
    assign(placed, SHARDS.length),
    assign(
      MEMBERS.map(id => ({ id })),
      SHARDS.length,
    ),
  ]
  const shard = SHARDS.find(shard => withZones[shard]!.standby !== without[shard]!.standby)!
  const { owner, standby } = withZones[shard]!
  const successor = hosts.members.get(standby!)!
  const before = successor.counts.takenFromDead
  await hosts.lose([owner!])
  await hosts.assertWhole()
  assert.equal(successor.counts.takenFromDead, before + 1)

  const journals = hosts.journals()
  for (const id of hosts.members.keys()) await hosts.fixture.stop(id)
  assert.deepEqual(
    journals.filter(journal => !hosts.journals().includes(journal)),
    [],
  )
})

for (const state of ['draining', 'skewed'])
  test(`a member deletes nothing while it is ${state}`, async t => {
    const hosts = await Hosts.open(t, [])
    const member = await hosts.start('a1', { movedJournalAfterLeaveMs: 1 })
    for (const id of ['b1', 'a3']) await hosts.start(id)
    await hosts.settled()
    const kept = member.shards.map(({ number }) => number)
    assert.ok(kept.length > 0)

    if (state === 'draining') await member.drain()
    else {
      // All members share the clock of this process, so this one gets a limit that no clock meets.
      Object.assign(hosts.fixture.limits.get('a1')!, { clockSkewMsMax: -1 })
      await until(() => member.membership.members().some(({ skewed }) => skewed) || undefined)
    }
    await until(() => member.shards.length === 0 || undefined)
    // Each round begins with this call.
    const rounds = t.mock.method(member.movedJournals, 'emptyTrash').mock
    await until(() => rounds.callCount() > 8 || undefined)
    const stored = shardsIn(hosts.fixture.path('a1'))
    assert.deepEqual(
      kept.filter(shard => !stored.includes(shard)),
      [],
    )
  })

test('a deleted journal leaves cluster.json, one that was set aside stays, and a backup follows the move', async t => {
  const hosts = await Hosts.open(t, ['a1'])
  const { fixture, access } = hosts
  const path = fixture.path('a1')
  const reports = [await copiesOf(access, ['a1'])]
  await fixture.stop('a1')
  // The second is what a process leaves that is killed during a deletion.
  for (const shard of SHARDS)
    for (const copy of [`shard-${shard}.set-aside-1`, `deleting/shard-${shard}`])
      cpSync(join(path, `shard-${shard}`), join(path, copy), { recursive: true })
  await assert.rejects(hosts.start('a1', {}, ''), /cluster.zone: expected a string that is not empty/)
  for (const id of ['a1', 'a2', 'a3']) await hosts.start(id, {}, id === 'a3' ? 'east' : 'west')
  await hosts.assertWhole()
  await hosts.deleted()
  await until(() => !existsSync(join(path, 'deleting')) || undefined)
  assert.deepEqual(shardsIn(fixture.path('a3')), SHARDS)
  assert.notDeepEqual(shardsIn(path), SHARDS)
  assert.deepEqual(readMemberFile(path)!.copies.toSorted(), shardsIn(path))
  assert.equal((await fixture.aside('a1')).length, SHARDS.length)

  const { warnings } = await backupCluster(fixture.path('backup'), {
    ...access,
    clock,
    limits,
    holder: { ...thisProcess(), since: 0 },
    signal: t.signal,
    onProgress: () => {},
    warn: what => assert.fail(what),
    copies: async () => reports.pop() ?? copiesOf(access, [...hosts.members.keys()]),
  })
  assert.deepEqual(warnings, [])
})

test('a journal stays until both other members confirm it, which they do only for what they have and keep', async t => {
  const hosts = await Hosts.open(t, ['a1', 'a2'])
  const member = hosts.members.get('a1')!
  const extent = extentOf(0, member.shard(0)!.journal!)
  const end = extent.logPosition!
  assert.equal(member.movedJournals.confirm(extent), true)
  for (const change of [
    { historyFrom: extent.historyFrom - 1 },
    { position: extent.position + 1000 },
    { logPosition: { ...end, sequence: end.sequence + 1000 } },
    { logPosition: { ...end, incarnation: end.incarnation + 1 } },
    { logPosition: undefined },
    { lastEntry: 'of another history' },
  ])
    assert.equal(member.movedJournals.confirm({ ...extent, ...change }), false, JSON.stringify(change))

  const unblock = hosts.blockTransfers()
  const third = await hosts.start('b1')
  const refusals = t.mock.method(third.movedJournals, 'confirm', () => false)
  unblock()
  const isAskedAgain = (shard: number) =>
    refusals.mock.calls.filter(call => call.arguments[0]?.shard === shard).length > 1
  await until(() => SHARDS.every(isAskedAgain) || undefined)
  assert.equal(hosts.journals().length, 3 * SHARDS.length)
  refusals.mock.restore()
  await hosts.deleted()

  assert.equal(third.movedJournals.confirm(extent), true)
  const drained = third.drain()
  assert.equal(third.movedJournals.confirm(extent), false)
  await drained
})
