/** Messages and events that were written to the log with commits are purged after their delivery, and not before. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SentRetention } from '#cluster/checkpoints/sent-retention.ts'
import { connectionFor, memberFor } from '#test/support/cluster-log.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { untilEqual } from '#test/support/until.ts'

const place = (sequence: number) => ({ inbox: 'sends', sequence, hash: 'h' }) as const

test('sent commands are purged once read by their shard, and events once copied to their stream', async t => {
  const server = await serverFor(t)
  const { layout } = await memberFor(t, server.url, 'm1')
  const { names } = layout
  const connection = await connectionFor(t, server.url)
  const { jsm, js } = connection
  const retention = new SentRetention(connection, layout)
  const publish = async (subject: string) => (await js.publish(subject, 'x')).seq
  const left = async (filter: string) => {
    const { state } = await jsm.streams.info(names.journalStream, { subjects_filter: filter })
    return Object.values(state.subjects ?? {}).reduce((sum, count) => sum + count, 0)
  }
  const sent: number[] = []
  for (let n = 0; n < 5; n++) sent.push(await publish(names.sent(1, 0, 3)))
  await publish(names.sent(1, 0, 4))
  const commit = await publish(names.commit(1, 0))

  const places = (sequence: number) => new Map([[3, place(sequence)]])
  await retention.purgeSent(places(sent[2]!), 1)
  assert.equal(await left(names.sentTo(3)), 5, 'not in the round in which it was first given')
  await retention.purgeSent(places(sent[4]!), 1)
  assert.equal(await left(names.sentTo(3)), 3, 'and then up to the place before, which stays')
  await retention.purgeSent(new Map(), 1)
  await retention.purgeSent(places(sent[4]!), 1)
  assert.equal(await left(names.sentTo(3)), 3, 'nor of a shard that went away meanwhile')
  assert.equal(await left(names.sentTo(4)), 1)

  for (let n = 0; n < 4; n++) await publish(names.published(1, 0, 'order/1', 'PAID'))
  const taken = async () => (await jsm.streams.info(names.eventsStream)).state.messages
  await untilEqual(taken, 4)
  await retention.purgeEvents(1)
  assert.equal(await left(names.publishedOfAll), 4)
  await retention.purgeEvents(1)
  assert.equal(await left(names.publishedOfAll), 1)
  assert.equal(await taken(), 4)
  // Commits are not purged by SentRetention.
  assert.ok((await jsm.streams.getMessage(names.journalStream, { seq: commit })) !== null)
})

test('events stay in the log until their stream has copied them', async t => {
  const { url } = await serverFor(t)
  const { connection, layout } = await memberFor(t, url, 'm1')
  const { names } = layout
  const { streams } = connection.jsm
  const publishEvent = async () =>
    (await connection.js.publish(names.published(1, 0, 'order/1', 'PAID'), 'x')).seq
  const isInLog = async (seq: number) => (await streams.getMessage(names.journalStream, { seq })) !== null
  const copied = [await publishEvent(), await publishEvent()]
  await untilEqual(async () => (await streams.info(names.eventsStream)).state.messages, 2)
  // Without its source, the stream of events copies nothing more.
  await streams.update(names.eventsStream, { sources: [] })
  const uncopied = [await publishEvent(), await publishEvent()]

  const retention = new SentRetention(connection, layout)
  await retention.purgeEvents(1)
  await retention.purgeEvents(1)
  assert.equal(await isInLog(copied[0]!), false)
  assert.deepEqual(await Promise.all(uncopied.map(isInLog)), [true, true])
})
