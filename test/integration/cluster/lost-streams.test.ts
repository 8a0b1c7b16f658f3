/** A cluster whose streams were lost: restored from NATS's own snapshots, or continued from a member's journals. */
import assert from 'node:assert/strict'
import { mkdir, rmdir } from 'node:fs/promises'
import { type TestContext, test } from 'node:test'
import { assign } from '#cluster/members/assignment.ts'
import type { Runtime } from '#runtime/index.ts'
import { account, all, OPENING } from '#test/support/bank.ts'
import { connectionTo, managerOf } from '#test/support/nats/nats-fixture.ts'
import { RepairFixture } from '#test/support/repair-fixture.ts'
import { NEVER_MS, REQUEST_TIMEOUT_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const book = (member: Runtime, transfer: string) =>
  member.actor(account, 'ann').send({ type: 'book', transfer, cents: 1 })

/** Consumes until the group has handled that many events in all. */
async function consume(member: Runtime, count: number) {
  const group = await member.consumerGroup('audit', account, { from: 'start' })
  const events: { transfer: string; at: number }[] = []
  const consumer = group.consume(({ event: { transfer }, at }) => void events.push({ transfer, at }))
  await until(async () => (await group.status()).handled >= count || undefined)
  await consumer.stop()
  return { events, status: await group.status() }
}

/** Deletes all streams. Returns a function that restores them, by the requests of `nats stream backup` and `nats stream restore`. */
async function removeStreams(t: TestContext, url: string): Promise<() => Promise<void>> {
  const nats = await connectionTo(t, url)
  const { streams } = await managerOf(nats)
  const request = (subject: string, body: string | Uint8Array) =>
    nats.request(subject, body, { timeout: REQUEST_TIMEOUT_MS })
  const snapshots: { name: string; description: string; chunks: Uint8Array[] }[] = []
  for (const name of await all(streams.names())) {
    const subject = `snapshot.${name}`
    const pieces = nats.subscribe(subject)
    const reply = await request(
      `$JS.API.STREAM.SNAPSHOT.${name}`,
      JSON.stringify({ deliver_subject: subject, no_consumers: true }),
    )
    const { config, state } = reply.json<{ config: object; state: object }>()
    const chunks: Uint8Array[] = []
    for await (const piece of pieces) {
      if (piece.data.length === 0) break
      chunks.push(Uint8Array.from(piece.data))
      piece.respond()
    }
    snapshots.push({ name, description: JSON.stringify({ config, state }), chunks })
  }
  // Without any stream, NATS would remove the account's directory in the background, which can fail the first restore.
  await streams.add({ name: 'PLACEHOLDER' })
  for (const { name } of snapshots) await streams.delete(name)
  return async () => {
    for (const { name, description, chunks } of snapshots) {
      const reply = await request(`$JS.API.STREAM.RESTORE.${name}`, description)
      for (const chunk of [...chunks, new Uint8Array()])
        await request(reply.json<{ deliver_subject: string }>().deliver_subject, chunk)
    }
    await streams.delete('PLACEHOLDER')
  }
}

test('streams restored from snapshots of NATS start as they were, more than once', async t => {
  const fixture = await RepairFixture.withShortLeases(t, [account])
  let member = await fixture.start('m1')
  await book(member, 'read')
  await consume(member, 1)
  for (const [round, id] of ['m1', 'm2'].entries()) {
    await book(member, `unread ${round}`)
    await fixture.stopAll()
    await (await removeStreams(t, fixture.server.url))()
    member = await fixture.start(id)
    await book(member, `new ${round}`)
    const { events, status } = await consume(member, 3 + 2 * round)
    assert.deepEqual(
      events.map(({ transfer }) => transfer),
      [`unread ${round}`, `new ${round}`],
    )
    assert.equal(status.missed, undefined)
  }
  assert.equal(await member.actor(account, 'ann').select('balance'), OPENING + 5)
  assert.deepEqual(fixture.errors, [])
})

test('after an accepted loss, members with a shorter journal or none join, and a group misses nothing', async t => {
  const fixture = await RepairFixture.withShortLeases(t, [account])
  const first = await fixture.start('m1')
  await book(first, 'read')
  await consume(first, 1)
  const standby = await fixture.start('short')
  await until(() => standby.shard(0)?.journal?.logPosition)
  await fixture.stop('short')
  await book(first, 'unread')
  await fixture.stopAll()
  await removeStreams(t, fixture.server.url)

  // No periodic checkpoint comes to help, and nothing is committed until the others have joined.
  const limits = { logRemadeWaitMs: 1, checkpointCheckMs: NEVER_MS }
  const continued = await fixture.start('m1', { acceptLogLoss: true }, limits)
  await until(() => continued.owned.length > 0 || undefined)
  for (const [leaving, id] of [
    ['m1', 'short'],
    ['short', 'empty'],
  ] as const) {
    const member = await fixture.start(id, {}, limits)
    await until(() =>
      member.shard(0)?.journal?.logPosition?.incarnation === 1
        ? undefined
        : member.shard(0)?.journal?.logPosition,
    )
    await fixture.stop(leaving)
    assert.equal(await member.actor(account, 'ann').select('balance'), OPENING + 2)
    assert.deepEqual([...member.broken], [])
    if (id === 'short') continue
    await book(member, 'new')
    const { events, status } = await consume(member, 3)
    assert.deepEqual(
      events.map(({ transfer }) => transfer),
      ['unread', 'new'],
    )
    assert.equal(status.missed, undefined)
  }
})

for (const restarts of [false, true])
  test(`the first checkpoint after a loss is made after a failure, ${restarts ? 'by a member that no longer owns the shard' : 'before the next periodic check'}`, async t => {
    const fixture = await RepairFixture.withShortLeases(t, [account])
    const members = ['m1', 'm2'].map(id => ({ id, weight: 1 }))
    const { owner: joining, standby: continuing } = assign(members, 1)[0]!
    await book(await fixture.start(continuing!), 'before')
    await fixture.stopAll()
    await removeStreams(t, fixture.server.url)

    const obstacle = `${fixture.shard(continuing!)}.image.db`
    await mkdir(obstacle)
    const limits = { logRemadeWaitMs: 1, checkpointCheckMs: NEVER_MS }
    await fixture.start(continuing!, { acceptLogLoss: true }, limits)
    await until(() =>
      fixture.warnings.find(({ message }) => message.includes('could not create a checkpoint')),
    )
    if (restarts) await fixture.stopAll()
    await rmdir(obstacle)

    const member = await fixture.start(joining!, {}, limits)
    if (restarts) await fixture.start(continuing!, {}, limits)
    await until(() => member.owned.length > 0 || undefined)
    assert.equal(await member.actor(account, 'ann').select('balance'), OPENING + 1)
  })
