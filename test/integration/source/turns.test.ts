/** No input of a cluster's shard shuts out another. Waits are measured in the commands that overtake, not in time. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { createMachine, enqueueActions } from 'xstate'
import { shardOf } from '#cluster/index.ts'
import { type StreamSourceOptions, streamSource } from '#runtime/addons/source/index.ts'
import {
  type AnyDefinition,
  asks,
  defineMachine,
  defineStore,
  defineWorkflow,
  type Runtime,
  ref,
  step,
} from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { joinMember } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { rawStream, sourceIs } from '#test/support/source-fixture.ts'
import { until, untilEqual } from '#test/support/until.ts'

const profile = defineStore({
  type: 'profile',
  version: '1',
  create: () => undefined,
  store: { context: { orders: 0 }, on: { BUY: ({ orders }) => ({ orders: orders + 1 }) } },
  selectors: { orders: ({ context }) => context.orders },
})

async function fixture(t: TestContext, shards: number) {
  const { path, remove } = temporaryDirectory()
  let runtime: Runtime | undefined
  t.after(async () => {
    await runtime?.stop()
    remove()
  })
  const servers = (await serverFor(t)).url
  const start = async (definition: AnyDefinition, route: StreamSourceOptions['route']) => {
    runtime = await joinMember({
      actors: [profile, definition],
      path,
      cluster: { servers, shards },
      sources: [streamSource({ name: 'orders', stream: 'ORDERS', route })],
      logger: { warn() {}, error() {} },
    })
    return runtime
  }
  return { ...(await rawStream(t, servers)), start }
}

test("a source's backlog shuts out neither clients nor the asks of other shards", async t => {
  const ORDERS = 8_000
  let [read, answered, overtakenMax, unansweredMax] = [0, 0, 0, 0]
  const order = defineWorkflow({
    type: 'order',
    actors: { ask: asks(profile, 'orders', { timeoutMs: '7d' }) },
    *run({ ask, key }) {
      yield* ask({ key: `c${(Number(key) * 7_919) % 10_007}`, event: { type: 'BUY' } })
      yield* step('charge', async () => void answered++)
      for (const name of ['mail', 'book']) yield* step(name, async () => {})
    },
  })
  const { publish, start } = await fixture(t, 4)
  for (let n = 0; n < ORDERS; n += 500) await publish(Array(500).fill(''))
  const runtime = await start(order, ({ sequence }, to) => {
    read = sequence
    unansweredMax = Math.max(unansweredMax, read - answered)
    to.actor(order, `${sequence}`).start()
  })
  await Promise.all(
    ['p0', 'p1', 'p2', 'p3'].map(async key => {
      for (let from = read; read < ORDERS; from = read) {
        await runtime.actor(profile, key).send({ type: 'BUY' })
        overtakenMax = Math.max(overtakenMax, read - from)
      }
    }),
  )
  t.diagnostic(`${overtakenMax} orders overtook a client, and ${unansweredMax} waited for an answer`)
  assert.ok(overtakenMax > 0 && overtakenMax <= 4_500, `${overtakenMax}`)
  assert.ok(unansweredMax <= 4_500, `${unansweredMax}`)
})

test('endless messages between shards shut out neither a source nor clients', async t => {
  const MESSAGES = 3_000
  const other = ['a', 'b'].find(key => shardOf(`node/${key}`, 2) !== shardOf('node/hub', 2))!
  let [hops, hopsMax] = [0, Number.POSITIVE_INFINITY]
  const paidAt = new Map<string, number>()
  const node = defineMachine({
    type: 'node',
    version: '1',
    create: () => undefined,
    machine: createMachine({
      on: {
        BEGIN: {
          actions: enqueueActions(({ enqueue }) => {
            for (let n = 0; n < 100; n++) enqueue.sendTo(ref('node', other), { type: 'OUT' })
          }),
        },
        OUT: { actions: enqueueActions(({ enqueue }) => enqueue.sendTo(ref('node', 'hub'), { type: 'IN' })) },
        IN: {
          actions: enqueueActions(({ enqueue }) => {
            // The hub is slower, so that the messages wait there.
            let sum = 0
            for (let n = 0; n < 12_000; n++) sum += Math.sin(n)
            if (++hops < hopsMax) enqueue.sendTo(ref('node', other), { type: 'OUT', sum })
          }),
        },
        PAY: { actions: ({ event }) => void paidAt.set(event.by, hops) },
      },
    }),
  })
  const { publish, start } = await fixture(t, 2)
  const runtime = await start(node, (message, to) =>
    to.actor(node, 'hub').send({ type: 'PAY', by: message.string() }),
  )
  await sourceIs(runtime, { state: 'reading' })
  const hub = runtime.actor(node, 'hub')
  await Promise.all(Array.from({ length: MESSAGES / 100 }, () => hub.send({ type: 'BEGIN' })))
  await until(async () => hops > MESSAGES || undefined)
  hopsMax = hops + 4 * MESSAGES
  const [streamed, sent] = ['abcdefgh', 'stuvwxyz']
  await Promise.all([publish([...streamed]), ...[...sent].map(by => hub.send({ type: 'PAY', by }))])
  await untilEqual(async () => paidAt.size, 16)
  assert.ok(Math.max(...paidAt.values()) < hopsMax, String([...paidAt]))
  for (const input of [streamed, sent])
    assert.equal([...paidAt.keys()].filter(by => input.includes(by)).join(''), input)
  hopsMax = 0
})
