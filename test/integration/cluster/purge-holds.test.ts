/** Members purge nothing that a backup, or a member that fetches a journal, has yet to read. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from '#actors/codec/codec.ts'
import { ClusterCut } from '#cluster/backup/cut.ts'
import { BlobBucket } from '#cluster/blobs/blob-bucket.ts'
import { SentRetention } from '#cluster/checkpoints/sent-retention.ts'
import { namesOf } from '#cluster/connection/names.ts'
import { CheckpointStore, ClusterMetadata, isNeededByBackup, Reservation } from '#cluster/index.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { HistoryKeeper } from '#runtime/hosts/member/history/history-keeper.ts'
import { connect } from '#runtime/index.ts'
import { sha256 } from '#test/support/blob-actors.ts'
import { connectionFor } from '#test/support/cluster-log.ts'
import { strict } from '#test/support/http-fixture.ts'
import { add, RepairFixture, totalOf } from '#test/support/repair-fixture.ts'
import { inspectionLimits } from '#test/support/timeouts.ts'
import { untilCalls, untilEqual } from '#test/support/until.ts'

const names = namesOf()
const PURGE_OFTEN = {
  checkpointCheckMs: 50,
  checkpointEntriesMin: 1,
  checkpointEntriesPerActor: 1,
  logPurgeSpan: 1,
  commandsPurgeMs: 50,
  commandsPurgeSpan: 1,
  blobSweepMs: 50,
  blobUnusedMs: 0,
}

test('commands, messages, commits and blobs stay until a backup releases its reservation', async t => {
  const fixture = await RepairFixture.open(t)
  const member = await fixture.start('a', {}, PURGE_OFTEN)
  const connection = await connectionFor(t, fixture.server.url)
  const reservation = await Reservation.take(
    'backup',
    new ClusterMetadata(connection, names),
    new SystemClock(),
  )
  t.after(() => reservation.abandon())
  await reservation.needMessages(true)

  const checkpoints = t.mock.method(CheckpointStore.prototype, 'store').mock
  const blobs = member.handlerDeps.blobs()
  const unusedBlob = await sha256(Buffer.from('unused'))
  await blobs.write(unusedBlob, new Blob(['unused']))
  // The log is purged up to the older of two checkpoints, so each round waits for a checkpoint.
  for (let round = 1; round <= 3; round++) {
    await add(member, 's-1', 1)
    const event = { type: 'ADD', n: 1 }
    const sent = { kind: 'message', commandId: `${round}`, sender: 'strict/s-2', target: 'strict/s-1', event }
    await connection.js.publish(names.sent(1, 0, 0), encode([sent]))
    await untilEqual(() => totalOf(member, 's-1'), 2 * round)
    await untilCalls(checkpoints, round)
  }
  // A position is purged in the round after its report, and that round has ended when the third begins.
  const logRounds = t.mock.method(SentRetention.prototype, 'purgeEvents').mock
  const blobRounds = t.mock.method(BlobBucket.prototype, 'untouchedSince').mock
  await Promise.all([untilCalls(logRounds, 3), untilCalls(blobRounds, 3)])

  const { streams } = connection.jsm
  const count = async (stream: string, subjects_filter: string) => {
    const { state } = await streams.info(stream, { subjects_filter })
    return Object.values(state.subjects ?? {}).reduce((sum, messages) => sum + messages, 0)
  }
  const stored = async () => ({
    commands: await count(names.commandsStream, names.shardCommands(0)),
    messages: await count(names.journalStream, names.sentTo(0)),
    hasFirstCommit: (await streams.getMessage(names.journalStream, { seq: 1 })) !== null,
    hasBlob: (await blobs.size(unusedBlob)) !== undefined,
  })
  assert.deepEqual(await stored(), { commands: 3, messages: 3, hasFirstCommit: true, hasBlob: true })
  await reservation.release()
  await untilEqual(stored, { commands: 1, messages: 1, hasFirstCommit: false, hasBlob: false })
})

test('a backup holds commands and messages back before it makes its cut', async t => {
  const fixture = await RepairFixture.open(t)
  const member = await fixture.start('a')
  await add(member, 's-1', 1)
  const metadata = new ClusterMetadata(await connectionFor(t, fixture.server.url), names)
  const { make } = ClusterCut
  let wereHeld = false
  t.mock.method(ClusterCut, 'make', async (deps: Parameters<typeof make>[0]) => {
    wereHeld = await isNeededByBackup('messages', { metadata, clock: new SystemClock() })
    return make(deps)
  })
  await using client = await connect({
    actors: [strict],
    servers: fixture.server.url,
    limits: inspectionLimits,
  })
  await client.backup(fixture.path('backup'))
  assert.ok(wereHeld)
})

test("commits stay while a member fetches the shard's journal", async t => {
  const fixture = await RepairFixture.open(t)
  const isFetched = t.mock.method(HistoryKeeper.prototype, 'isFetched', async () => true).mock
  const checkpoints = t.mock.method(CheckpointStore.prototype, 'store').mock
  const member = await fixture.start('a', {}, PURGE_OFTEN)
  const { streams } = (await connectionFor(t, fixture.server.url)).jsm
  const hasFirstCommit = async () => (await streams.getMessage(names.journalStream, { seq: 1 })) !== null
  // The third checkpoint begins after the round in which the first two would have let the member purge.
  for (let round = 1; round <= 3; round++) {
    await add(member, 's-1', 1)
    await untilCalls(checkpoints, round)
  }
  assert.equal(await hasFirstCommit(), true)
  isFetched.restore()
  await untilEqual(hasFirstCommit, false)
})
