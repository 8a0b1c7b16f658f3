/** A schedule in a cluster: a client sets it, each tick starts one actor, and it continues when its owner leaves. */
import assert from 'node:assert/strict'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { connect as connectToNats } from '@nats-io/transport-node'
import { shardOf } from '#cluster/connection/names.ts'
import { SCHEDULE_TYPE } from '#runtime/features/schedules/schedule-actor.ts'
import { connect, defineStore, defineWorkflow } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { runningMember } from '#test/support/running-member.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const SHARDS = 4
const report = defineStore({
  type: 'report',
  version: '1',
  store: { context: (input: { at: number }) => ({ at: input.at }), on: {} },
})

test("each tick starts one actor, across a change of the schedule's owner", async t => {
  const server = await startNatsServer()
  const cluster = { servers: server.url, shards: SHARDS, name: 'ticking' }
  const members = await Promise.all(
    ['a', 'b'].map(member => runningMember(t, [report], { ...cluster, member })),
  )
  const client = await connect({ ...cluster, actors: [report], limits: testLimits })
  t.after(async () => {
    await client.close()
    await server.stop()
  })
  const ticks = async () => {
    const found: number[] = []
    for await (const { key } of client.list(report)) found.push(Date.parse(key.slice('often-'.length)) / 1000)
    return found.sort((one, other) => one - other)
  }
  await client.schedule('often', {
    cron: '* * * * * *',
    start: report,
    input: {},
    missed: 'all',
    overlap: 'allow',
  })
  const before = await until(async () => ((await ticks()).length > 2 ? ticks() : undefined))

  const shard = shardOf(`${SCHEDULE_TYPE}/often`, SHARDS)
  const owner = await until(() => members.find(member => member.owned.includes(shard)))
  await owner.stop()
  // Ticks start actors on different shards, so a later one may be listed before an earlier one.
  const found = await until(async () => {
    const listed = await ticks()
    assert.ok(listed.at(-1)! - listed[0]! < listed.length, `a tick is missing: ${listed}`)
    return listed.length > before.length + 3 ? listed : undefined
  })
  assert.deepEqual(
    found,
    found.map((_, n) => found[0]! + n),
    'no tick is left out, none is there twice',
  )
})

test('a backfill waits for actors of other shards across a change of owner, and HTTP refuses an unknown type', async t => {
  const job = defineWorkflow({
    type: 'job',
    version: '1',
    types: { events: {} as { type: 'DONE' } },
    *run({ receive }, _: { at: number }) {
      yield* receive('DONE')
    },
  })
  const server = await startNatsServer()
  const cluster = { servers: server.url, shards: SHARDS, name: 'waiting' }
  const members = await Promise.all(['a', 'b'].map(member => runningMember(t, [job], { ...cluster, member })))
  const client = await connect({ ...cluster, actors: [job], limits: testLimits })
  const http = createServer(members[0]!.handler)
  await new Promise<void>(resolve => http.listen(0, '127.0.0.1', resolve))
  t.after(async () => {
    http.close().closeAllConnections()
    await client.close()
    await server.stop()
  })
  const pattern = { cron: '@yearly', timeZone: 'UTC' }
  const plan = { pattern, type: 'jop', input: {}, missed: 'last', overlap: 'queue' }
  const { port } = http.address() as AddressInfo
  const refused = await fetch(`http://127.0.0.1:${port}/actors/${SCHEDULE_TYPE}/s/start`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ input: { id: 's', plan } }),
  })
  assert.match(`${refused.status} ${await refused.text()}`, /^400 .*a type of job.*jop/)

  const schedule = await client.schedule('s', { ...pattern, start: job, input: {}, missed: 'all' })
  assert.equal(await schedule.backfill(new Date('2001-01-01'), new Date('2006-01-01')), 6)
  for (let count = 1; count <= 6; count++) {
    const actor = client.actor(job, `s-${2000 + count}-01-01T00:00:00Z`)
    await actor.waitFor('receive')
    if (count === 3) {
      const shard = shardOf(`${SCHEDULE_TYPE}/s`, SHARDS)
      await (await until(() => members.find(member => member.owned.includes(shard)))).stop()
    }
    assert.equal(await client.count(job), count)
    await actor.send({ type: 'DONE' })
  }
})

test('the sender of a BACKFILL over NATS is told that the schedule refuses it', async t => {
  const bill = defineStore({
    type: 'bill',
    version: '1',
    store: { context: (input: { at: number }) => ({ at: input.at }), on: {} },
    retainMs: 86_400_000,
  })
  const server = await startNatsServer()
  const cluster = { servers: server.url, shards: SHARDS, name: 'refusing' }
  await runningMember(t, [bill], { ...cluster, member: 'a' })
  const client = await connect({ ...cluster, actors: [bill], limits: testLimits })
  const nats = await connectToNats({ servers: server.url })
  t.after(async () => {
    await Promise.all([client.close(), nats.close()])
    await server.stop()
  })
  await client.schedule('s', { cron: '@daily', start: bill, input: {}, missed: 'last', overlap: 'allow' })
  const backfill = async (from: string, to: string, options = {}) => {
    const event = { type: 'BACKFILL', id: from, from: Date.parse(from), to: Date.parse(to), ...options }
    const reply = await nats.request(`refusing.ask.${SCHEDULE_TYPE}.s`, JSON.stringify(event), {
      timeout: 30_000,
    })
    return reply.string()
  }

  assert.match(
    await backfill('1970-01-01', '2020-01-01', { rerun: true }),
    /InvalidEvent.*more than 10000 ticks/,
  )
  assert.match(await backfill('2020-01-01', '2020-01-02'), /InvalidEvent.*ticks that may have run already/)
  assert.match(await backfill('2020-01-01', '2020-01-02', { rerun: true }), /"handled":true/)
  await until(async () => ((await client.count(bill)) === 2 ? true : undefined))
})
