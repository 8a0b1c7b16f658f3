/** Erasure, retention and pruning reach every copy in a cluster, and the cluster continues with the remaining data. */

import assert from 'node:assert/strict'
import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { decodeReceived } from '#actors/codec/codec.ts'
import { limits } from '#actors/limits/limits.ts'
import { Wakeup } from '#actors/util/listeners.ts'
import { namesOf, shardOf } from '#cluster/connection/names.ts'
import { assign } from '#cluster/members/assignment.ts'
import { Compaction } from '#journal/compaction/compaction.ts'
import { journalFiles } from '#journal/index.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import { JournalTransfers } from '#runtime/hosts/member/api/journal-transfer.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { connect } from '#runtime/index.ts'
import { makeDeadLetter } from '#test/support/dead-letter.ts'
import { assertOnlyBobIsLeft, giveUpEvents, SECRET_KEY } from '#test/support/given-up-events.ts'
import { owningAll } from '#test/support/members.ts'
import { connectionTo, managerOf } from '#test/support/nats/nats-fixture.ts'
import { noteTakerWith, person } from '#test/support/note-taker.ts'
import { RepairFixture } from '#test/support/repair-fixture.ts'
import { filesExceptIndexesWith, filesWith } from '#test/support/stored-text.ts'
import { inspectionLimits, NEVER_MS, TIMEOUT_MS } from '#test/support/timeouts.ts'
import { until, untilEqual, untilTrue } from '#test/support/until.ts'

const SHARDS = { shards: 2 }
const LIMITS = {
  checkpointCheckMs: 50,
  checkpointEntriesMin: 5,
  checkpointEntriesPerActor: 1,
  commandsPurgeMs: 50,
}

function balanced(members: readonly ClusterMember[], shardCount = SHARDS.shards): Promise<true> {
  const isAsWanted = ({ membership, owned, shards }: ClusterMember) =>
    membership.members().length === members.length &&
    shards.length === shardCount &&
    owned.toSorted().join() === [...membership.wanted().own].sort().join()
  return until(async () => members.every(isAsWanted) || undefined)
}

test('after an erasure with wait no file of a member or of the server has a byte of the actor', async t => {
  const fixture = await RepairFixture.open(t, [person])
  const { streams } = await managerOf(await connectionTo(t, fixture.server.url))
  const keys = ['ann', 'bob', 'cy', 'dee', 'secret-key']
  const note = (member: ClusterMember) =>
    Promise.all(keys.map(key => member.actor(person, key).send({ type: 'NOTE', text: `${key} writes` })))
  await note(await fixture.start('a', SHARDS, LIMITS))
  await fixture.stop('a')
  for (const shard of [0, 1].map(number => join(fixture.path('a'), `shard-${number}`))) {
    cpSync(shard, `${shard}.set-aside-1`, { recursive: true })
    // Without its high-water mark, a journal counts as damaged.
    cpSync(shard, `${shard}.set-aside-damaged`, { recursive: true })
    rmSync(journalFiles(`${shard}.set-aside-damaged`).highWater)
  }
  const [a, b] = [await fixture.start('a', SHARDS, LIMITS), await fixture.start('b', SHARDS, LIMITS)]
  await balanced([a, b])
  for (let round = 1; round < 5; round++) await note(a)
  await assert.rejects(b.actor(person, 'secret-key').send({ type: 'FAIL', text: 'secret-failure' }))
  await makeDeadLetter(b, 'person/secret-key', { type: 'FAIL', text: 'secret-letter' }, fixture.server.url)
  const { checkpointsStream, eventsStream } = namesOf()
  const imaged = await until(async () => (await streams.info(checkpointsStream)).state.last_seq || undefined)
  const places = [fixture.path('a'), fixture.path('b'), fixture.server.storeDir]
  await until(async () => places.every(place => filesWith(place, 'secret-').length > 0) || undefined)

  assert.deepEqual(await b.actor(person, 'secret-key').erase({ wait: true }), { existed: true })
  assert.deepEqual(
    places.flatMap(place => filesExceptIndexesWith(place, 'secret-')),
    [],
  )
  assert.ok((await streams.info(checkpointsStream)).state.first_seq > imaged)
  assert.equal((await streams.info(eventsStream)).state.messages, 4 * 5, "the others' events stay")
  assert.deepEqual(await a.api.deadLetters(), [])
  for (const { journal } of [...a.shards, ...b.shards])
    assert.deepEqual(verifyJournal(journal!, a.bindings, limits).differences, [])

  // Checkpoints are compressed and cannot be searched, so start a new member from them and search its files.
  await fixture.stopAll()
  await fixture.server.kill()
  await fixture.server.restart()
  const c = await fixture.start('c', SHARDS, LIMITS)
  await balanced([c])
  for (const key of keys.slice(0, -1))
    assert.equal((await c.actor(person, key).ask({ type: 'NOTE', text: '' })).snapshot.context.notes, 6)
  await fixture.stopAll()
  assert.deepEqual(
    [fixture.path('c'), ...places].flatMap(place => filesExceptIndexesWith(place, 'secret-')),
    [],
  )
  assert.deepEqual(fixture.errors, [])
})

test("an erasure with wait does not rely on a standby's journal to compact itself in time", async t => {
  t.mock.method(Compaction.prototype, 'runIfDue', () => {})
  const fixture = await RepairFixture.open(t, [person])
  const [a, b] = [
    await fixture.start('a', SHARDS, inspectionLimits),
    await fixture.start('b', SHARDS, inspectionLimits),
  ]
  await balanced([a, b])
  await a.actor(person, 'ann').send({ type: 'NOTE', text: 'secret-note' })
  const membersWithNote = () => ['a', 'b'].filter(id => filesWith(fixture.path(id), 'secret-note').length > 0)
  await untilEqual(membersWithNote, ['a', 'b'])
  await a.actor(person, 'ann').erase({ wait: true })
  assert.deepEqual(membersWithNote(), [])
})

test('an erasure rewrites each copy of a shard once, also with a consumer group in that shard', async t => {
  const { postpone } = Compaction.prototype
  t.mock.method(Compaction.prototype, 'postpone', function (this: Compaction) {
    postpone.call(this, NEVER_MS)
  })
  const fixture = await RepairFixture.open(t, [person])
  const start = (id: string) => fixture.start(id, { shards: 1 }, inspectionLimits)
  const [a, b] = [await start('a'), await start('b')]
  await balanced([a, b], 1)
  await giveUpEvents(a, 'mailer')
  const rewrites = t.mock.method(Compaction.prototype, 'cleaned').mock
  await a.actor(person, SECRET_KEY).erase({ wait: true })
  assert.equal(rewrites.callCount(), 2)
  assert.deepEqual(
    ['a', 'b'].flatMap(id => filesWith(fixture.path(id), 'secret-')),
    [],
  )

  await a.actor(person, 'bob').erase()
  assert.equal(rewrites.callCount(), 3, "without `wait`, only the owner's")
})

test('an erasure with wait reaches the journal that a member has kept of a shard that has moved away', async t => {
  const fixture = await RepairFixture.open(t, [person])
  const start = (id: string) => fixture.start(id, {}, { ...inspectionLimits, movedJournalMs: NEVER_MS })
  const ids = ['a', 'b', 'c']
  const { owner, standby } = assign(
    ids.map(id => ({ id })),
    1,
  )[0]!
  const formerId = ids.find(id => id !== owner && id !== standby)!
  const former = await start(formerId)
  await former.actor(person, 'ann').send({ type: 'NOTE', text: 'secret-note' })
  await former.actor(person, 'bob').send({ type: 'NOTE', text: 'public-note' })
  await owningAll(former, await start(owner!), await start(standby!))
  await untilEqual(() => former.shards.length, 0)
  const hasNote = (text: string) => filesWith(fixture.path(formerId), text).length > 0
  assert.ok(hasNote('secret-note'))

  await former.actor(person, 'ann').erase({ wait: true })
  assert.deepEqual({ ann: hasNote('secret-note'), bob: hasNote('public-note') }, { ann: false, bob: true })
})

test('an erasure with wait deletes the copies of a journal that are being sent, fetched or deleted', async t => {
  // A transfer stalls after the first chunk of the journal, and from then on no request of a transfer is answered.
  const { handle } = JournalTransfers.prototype
  const network = new Wakeup()
  let isStalled = false
  const requests = t.mock.method(
    JournalTransfers.prototype,
    'handle',
    async function (this: JournalTransfers, body: Uint8Array) {
      const { file, offset } = decodeReceived(body) as { file?: string; offset: number }
      isStalled ||= file === 'journal' && offset > 0
      if (isStalled) await network.wait()
      return handle.call(this, body)
    },
  ).mock
  const fixture = await RepairFixture.open(t, [person])
  // Otherwise the second member would get the history from a checkpoint, and nothing would be sent.
  fixture.settings = { checkpointHistory: false }
  const patient = { ...inspectionLimits, remoteReplyMsMax: TIMEOUT_MS, movedJournalMs: NEVER_MS }
  const a = await fixture.start('a', {}, patient)
  await a.actor(person, 'ann').send({ type: 'NOTE', text: 'secret-note' })
  // This erasure purges the log, so the next member has to fetch the history from the first.
  await a.actor(person, 'bob').send({ type: 'NOTE', text: 'bob' })
  await a.actor(person, 'bob').erase({ wait: true })
  await fixture.start('b', {}, patient)
  try {
    await untilTrue('the transfer to stall', () => isStalled)
    await untilEqual(() => a.membership.members().length, 2)
    // A process that is killed while it deletes a journal leaves the files here.
    mkdirSync(fixture.path('a/deleting'))
    writeFileSync(fixture.path('a/deleting/left-over'), 'secret-note')
    for (const place of ['a/transfers', 'b/fetching'])
      assert.notDeepEqual(filesWith(fixture.path(place), 'secret-note'), [], place)

    await a.actor(person, 'ann').erase({ wait: true })
    assert.deepEqual(
      ['a', 'b'].flatMap(id => filesWith(fixture.path(id), 'secret-note')),
      [],
    )
  } finally {
    requests.restore()
    network.notify()
  }
})

test('standbys remove expired actors and old entries as the owner does', async t => {
  const brief = noteTakerWith({ retainMs: 0, keep: { entries: 2 } })
  const fixture = await RepairFixture.open(t, [brief])
  const start = (id: string) => fixture.start(id, SHARDS, { retentionSweepMs: 20 })
  const [a, b] = [await start('a'), await start('b')]
  await balanced([a, b])
  await a.actor(brief, 'ann').send({ type: 'LEAVE' })
  for (let n = 0; n < 6; n++) await a.actor(brief, 'bob').send({ type: 'NOTE', text: `${n}` })
  for (const { shards } of [a, b]) {
    const seqs = (address: string) =>
      shards.flatMap(({ journal }) => journal!.entries(address, 0, 9).map(one => one.seq))
    await until(
      async () => (seqs('person/ann').length === 0 && seqs('person/bob').join() === '6,7') || undefined,
    )
  }
  await assert.rejects(b.actor(brief, 'bob').getSnapshot({ atSeq: 2 }), /begins at entry 6/)
  assert.ok((await b.compact()).bytesAfter > 0)
  await fixture.stopAll()
})

test('the bytes of an expired actor leave the files of its owner and its standby', async t => {
  const brief = noteTakerWith({ retainMs: 0 })
  const fixture = await RepairFixture.open(t, [brief])
  const limits = { retentionSweepMs: 20, retentionEraseMs: 100 }
  const [a, b] = [await fixture.start('a', SHARDS, limits), await fixture.start('b', SHARDS, limits)]
  await balanced([a, b])
  const places = [fixture.path('a'), fixture.path('b')]
  await a.actor(brief, 'ann').send({ type: 'NOTE', text: 'secret-note' })
  await until(() => places.every(place => filesWith(place, 'secret-').length > 0) || undefined)
  await a.actor(brief, 'ann').send({ type: 'LEAVE' })
  await until(() => places.every(place => filesWith(place, 'secret-').length === 0) || undefined)
  await fixture.stopAll()
})

test('a consumer group in another shard keeps nothing of an erased actor, nor does a backup', async t => {
  // The journals do not compact themselves, so the erasure must reach the standby of the group's shard too.
  const ownCompactions = t.mock.method(Compaction.prototype, 'runIfDue', () => {}).mock
  const fixture = await RepairFixture.open(t, [person])
  const start = (id: string) => fixture.start(id, SHARDS)
  const [a, b] = [await start('a'), await start('b')]
  await balanced([a, b])
  const shard = shardOf(`person/${SECRET_KEY}`, SHARDS.shards)
  const name = [...'abcdefgh'].find(name => shardOf(`perdure:group/${name}`, SHARDS.shards) !== shard)!
  await using client = await connect({
    actors: [person],
    servers: fixture.server.url,
    logger: { warn() {}, error() {} },
  })
  await giveUpEvents(client, name)

  await client.actor(person, SECRET_KEY).erase()
  await client.backup(fixture.path('backup'))
  assert.deepEqual(filesWith(fixture.path('backup'), 'secret-'), [])
  assert.notDeepEqual(filesWith(fixture.path('backup'), 'public'), [])
  await assertOnlyBobIsLeft(client, name)
  for (const { journal } of [...a.shards, ...b.shards])
    assert.deepEqual(verifyJournal(journal!, a.bindings, limits).differences, [])

  await client.actor(person, SECRET_KEY).erase({ wait: true })
  const places = [fixture.path('a'), fixture.path('b'), fixture.server.storeDir]
  assert.deepEqual(
    places.flatMap(place => filesExceptIndexesWith(place, 'secret-')),
    [],
  )

  // Without members, the journals are made from checkpoints and the log.
  ownCompactions.restore()
  await client.actor(person, 'bob').erase()
  await fixture.stopAll()
  await client.backup(fixture.path('later'))
  assert.deepEqual(filesWith(fixture.path('later'), 'public'), [])
})

test('erased events that were the last of the event log hold up nothing, and stay deleted after a restart', async t => {
  const fixture = await RepairFixture.open(t, [person])
  const first = await fixture.start('a', SHARDS)
  for (const key of ['ann', 'bob', 'cy']) await first.actor(person, key).send({ type: 'NOTE', text: key })
  for (const key of ['cy', 'bob']) await first.actor(person, key).erase()
  await fixture.stopAll()
  await fixture.server.kill()
  await fixture.server.restart()
  const second = await fixture.start('a', SHARDS)
  await second.actor(person, 'dee').send({ type: 'NOTE', text: 'dee' })
  const group = await second.consumerGroup('all', person, { from: 'start' })
  const keys: string[] = []
  const consumer = group.consume(({ key }) => void keys.push(key), { concurrency: 1 })
  await until(() => (keys.includes('ann') && keys.includes('dee')) || undefined)
  await consumer.stop()
  assert.deepEqual(keys.sort(), ['ann', 'dee'])
  const { body } = await second.fetch(new Request('http://localhost/events/person?after=0.0'))
  let exported = ''
  for await (const text of body!.pipeThrough(new TextDecoderStream())) {
    exported += text
    if (exported.includes('person/dee')) break
  }
  assert.deepEqual(exported.match(/person\/\w+/g), ['person/ann', 'person/dee'])
  await fixture.stopAll()
})

test('a member that has missed an erasure deletes its outdated journal, once owner and standby confirm it', async t => {
  const fixture = await RepairFixture.open(t, [person])
  const start = (id: string) => fixture.start(id, {}, { movedJournalMs: 50 })
  const a = await start('a')
  await start('b')
  for (const key of ['bob', 'secret-key']) await a.actor(person, key).send({ type: 'NOTE', text: key })
  const copies = () => filesWith(fixture.path('b'), 'secret-').length
  await until(() => copies() || undefined)
  await fixture.stop('b')
  await a.actor(person, 'secret-key').erase({ wait: true })

  const refusals = t.mock.method(a.movedJournals, 'confirm', () => false).mock
  const b = await start('b')
  await until(() => refusals.calls[0] && (b.shard(0)?.journal?.historyFrom === 1 || undefined))
  refusals.resetCalls()
  await until(() => refusals.calls[1])
  assert.equal((await fixture.aside('b')).length, 1)
  assert.ok(copies() > 0)

  refusals.restore()
  await until(() => copies() === 0 || undefined)
  assert.deepEqual(await fixture.aside('b'), [])
  assert.equal(b.shard(0)?.journal?.entries('person/bob', 0, 1)[0]?.seq, 1)
})
