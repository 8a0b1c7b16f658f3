/** NATS answers a read error with "no message found". Nothing may take that answer for proof. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { limitsWith } from '#actors/limits/limits.ts'
import { namesOf } from '#cluster/connection/names.ts'
import { StreamErasure } from '#cluster/erasure.ts'
import { ClusterMetadata } from '#cluster/members/buckets.ts'
import { isNeededByBackup } from '#cluster/members/reservations.ts'
import { SourceStream } from '#cluster/source/source-stream.ts'
import { findMessage } from '#cluster/streams/find-message.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { connectionFor } from '#test/support/cluster-log.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { breakFirstFile, fillFirstFile } from '#test/support/nats/unreadable-stream.ts'

const names = namesOf()
const UNREADABLE = { code: 'Unavailable', message: /cannot read it/ }

/** A stream whose first message is on `subject`, and cannot be read. */
async function brokenStream(t: TestContext, name: string, subject: string) {
  const server = await serverFor(t)
  const connection = await connectionFor(t, server.url)
  await connection.jsm.streams.add({ name, subjects: [subject, 'padding'] })
  await connection.js.publish(subject, '{}')
  await fillFirstFile(connection.nc, 'padding')
  await breakFirstFile(server, connection.nc, name)
  assert.equal(await connection.jsm.streams.getMessage(name, { seq: 1 }), null)
  return connection
}

test('a message that cannot be read is an error for every kind of query, and for a source', async t => {
  const connection = await brokenStream(t, 'IN', 'in.paid')
  for (const query of [{ seq: 1 }, { seq: 1, next_by_subj: 'in.*' }, { last_by_subj: 'in.*' }])
    await assert.rejects(findMessage(connection.jsm.streams, 'IN', query), UNREADABLE)
  const deps = { connection, ownsConnection: false, clock: new SystemClock(), limits: limitsWith({}) }
  const source = new SourceStream({ ...deps, stream: 'IN', filter: ['in.*'] })
  await assert.rejects(source.hasMessageAfter(0), UNREADABLE)
})

test('a message that was deleted, or never stored, is absent', async t => {
  const { js, jsm } = await connectionFor(t, (await serverFor(t)).url)
  await jsm.streams.add({ name: 'IN', subjects: ['in.*'] })
  for (const subject of ['in.a', 'in.b', 'in.a', 'in.b']) await js.publish(subject)
  for (const seq of [2, 4]) await jsm.streams.deleteMessage('IN', seq)
  for (const query of [
    { seq: 2 },
    { seq: 4 },
    { seq: 5 },
    { seq: 4, next_by_subj: 'in.a' },
    { seq: 4, next_by_subj: '>' },
    { last_by_subj: 'in.b' },
  ])
    assert.equal(await findMessage(jsm.streams, 'IN', query), null)
})

test('an erasure fails if it cannot read an event of the actor', async t => {
  const connection = await brokenStream(t, names.eventsStream, names.event('order/o-1', 'PAID'))
  const erasure = new StreamErasure(connection, { names })
  await assert.rejects(erasure.eraseEvents('order/o-1', 1, { event: 0 }), UNREADABLE)
})

test("a backup's reservation that cannot be read does not allow a purge", async t => {
  const connection = await brokenStream(t, `KV_${names.shardsBucket}`, `$KV.${names.shardsBucket}.backup`)
  const deps = { metadata: new ClusterMetadata(connection, names), clock: new SystemClock() }
  await assert.rejects(isNeededByBackup('commits', deps), UNREADABLE)
})
