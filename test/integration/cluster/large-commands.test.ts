/** Commands that take much memory once they are decoded, and requests that are too large, alone and in a burst. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { NatsConnection } from '@nats-io/transport-node'
import { streamSource } from '#runtime/addons/source/index.ts'
import { createRuntime, defineStore, type RuntimeOptions } from '#runtime/index.ts'
import { between } from '#test/support/faults/link.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { connectionTo, serverFor } from '#test/support/nats/nats-fixture.ts'
import { rawStream } from '#test/support/source-fixture.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'
import { untilEqual } from '#test/support/until.ts'

const meter = defineStore({
  type: 'meter',
  version: '1',
  create: () => undefined,
  store: {
    context: { rows: 0 },
    on: { READ: ({ rows }, event: { rows: unknown[] }) => ({ rows: rows + event.rows.length }) },
  },
})
/** It takes 20 KB when it is encoded, and 1.3 MB in memory. */
const reading = { type: 'READ', rows: Array.from({ length: 20_000 }, () => ({})) } as const
/** One such reading fills this budget. */
const limits = { commandsHeapBytesMax: 1_000_000 } as RuntimeOptions['limits']
const logger = { warn() {}, error() {} }

async function start(t: TestContext, options: Partial<RuntimeOptions>) {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  return await createRuntime({ actors: [meter], path, logger, ...options })
}

async function codesOf(requests: Promise<unknown>[]): Promise<string[]> {
  const outcomes = await Promise.allSettled(requests)
  return outcomes.map(outcome => (outcome.status === 'fulfilled' ? 'ok' : outcome.reason.code))
}

async function errorsOfOversizedBurst(nc: NatsConnection, count: number) {
  const body = Buffer.from(JSON.stringify({ type: 'READ', rows: ['x'.repeat(900_000)] }))
  const replies = await Promise.all(
    Array.from({ length: count }, () => nc.request('perdure.ask.meter.m', body, { timeout: TIMEOUT_MS })),
  )
  return new Set(replies.map(reply => reply.headers?.get('Nats-Service-Error')))
}

for (const isMember of [false, true])
  test(`${isMember ? 'a member' : 'a runtime'} bounds the memory of its callers' commands, and of a pause's reason`, async t => {
    const cluster = isMember ? { servers: (await serverFor(t)).url, shards: 2 } : undefined
    await using runtime = await start(t, { limits, cluster })
    const send = (key: string, rows: unknown[] = reading.rows) =>
      runtime.actor(meter, key).send({ type: 'READ', rows })
    const tooLarge = ['x'.repeat(1_100_000)]
    const codes = await codesOf([send('a'), send('b'), send('c', [{}]), send('d', tooLarge)])
    assert.deepEqual(codes, ['ok', 'Overloaded', 'ok', 'InvalidEvent'])
    await send('b')

    await assert.rejects(runtime.pause({ reason: 'x'.repeat(600_000) }), { code: 'InvalidEvent' })
    assert.equal((await runtime.stats()).paused, undefined)
  })

test('a member applies every large command of its stream, and refuses every oversized request of a burst', async t => {
  const { url: servers } = await serverFor(t)
  await using member = await start(t, { limits, cluster: { servers, shards: 4 } })
  const nc = await connectionTo(t, servers)
  const keys = Array.from({ length: 8 }, (_, number) => `m-${number}`)
  const options = { timeout: TIMEOUT_MS }
  await Promise.all(
    [...keys, ...keys].map(key => nc.request(`perdure.cmd.meter.${key}`, JSON.stringify(reading), options)),
  )
  for (const key of keys)
    await untilEqual(async () => (await member.actor(meter, key).getSnapshot())?.context.rows, 40_000)

  // The burst stays below the server's `max_pending` of 64 MiB, beyond which NATS may disconnect the member.
  assert.deepEqual(await errorsOfOversizedBurst(nc, 60), new Set(['InvalidEvent']))
})

test('a member that needs longer than a lease to read a burst keeps its connection, and answers every request', async t => {
  const { url } = await serverFor(t)
  const link = await between(url)
  await using _member = await start(t, { cluster: { servers: link.url, shards: 1 } })
  t.after(() => link.close())
  // The link holds 1 MB at a time, so it now carries 5 MB a second. Heartbeats come back behind the burst.
  await link.slow(200)
  assert.deepEqual(await errorsOfOversizedBurst(await connectionTo(t, url), 30), new Set(['InvalidEvent']))
  await link.slow(0)
})

test('a source routes no more large messages ahead of their commits than fit into its memory', async t => {
  const { url: servers } = await serverFor(t)
  await (await rawStream(t, servers)).publish(Array(8).fill(JSON.stringify(reading)))
  let [routed, applied, aheadMax] = [0, 0, 0]
  const on = {
    READ({ readings }: { readings: number }) {
      // The runtime replays entries in the background to verify them, and such a replay must not count as progress.
      applied = Math.max(applied, readings + 1)
      return { readings: readings + 1 }
    },
  }
  const counter = defineStore({
    type: 'counter',
    version: '1',
    create: () => undefined,
    store: { context: { readings: 0 }, on },
  })
  const source = streamSource({
    name: 'readings',
    stream: 'ORDERS',
    servers,
    from: 'start',
    route(message, to) {
      aheadMax = Math.max(aheadMax, ++routed - applied)
      to.actor(counter, 'c').send(message.json<typeof reading>())
    },
  })
  await using runtime = await start(t, { actors: [counter], limits, sources: [source] })
  await untilEqual(async () => (await runtime.actor(counter, 'c').getSnapshot())?.context.readings, 8)
  assert.equal(routed, 8)
  assert.ok(aheadMax <= 2, `${aheadMax} readings were decoded at once`)
})
