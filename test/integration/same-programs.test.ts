/** One suite of user programs, which behave the same embedded and on three members. Only timeouts differ from the default limits. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { tool } from 'ai'
import { Decimal } from 'decimal.js'
import { z } from 'zod'
import { callsTools, modelAt, says, startModelServer } from '#examples/agents/model-server.ts'
import { defineAgent } from '#machines/agent/index.ts'
import {
  type ActivityArguments,
  activity,
  createWorker,
  defineClass,
  defineWorkflow,
  type Runtime,
  starts,
} from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { inspectionLimits, testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

defineClass('Decimal', { is: Decimal.isDecimal, encode: String, decode: (text: string) => new Decimal(text) })

const range = (length: number) => Array.from({ length }, (_, index) => index)
const double = activity(async ({ input }: ActivityArguments<number>) => 2 * input)
const thumbnail = activity(async ({ input }: ActivityArguments<Blob>) => input.slice(0, 5), {
  queue: 'images',
})
const charge = activity(
  async ({ input }: ActivityArguments<{ tenant: string; total: Decimal }>) => input.total.times(2),
  {
    concurrency: 2,
    limitKey: input => input.tenant,
  },
)

const cart = defineWorkflow({
  type: 'cart',
  version: '1',
  input: z.object({ tenant: z.string().default('acme') }),
  events: { ADD: z.object({ cents: z.coerce.number() }), CHECKOUT: z.object({}) },
  replies: { ADD: z.number() },
  context: { cents: 0, isOpen: true },
  accepts: { ADD: (_, context) => context.isOpen || 'the cart is closed' },
  selectors: { exceeds: ({ context }, _, cents: number) => context.cents > cents },
  attributes: ({ context }) => ({ cents: context.cents }),
  actors: { charge },
  *run({ receive, reply, charge, context }, { tenant }) {
    for (;;) {
      const event = yield* receive(['ADD', 'CHECKOUT'])
      if (event.type === 'CHECKOUT') break
      context.cents += event.cents
      reply(event, context.cents)
    }
    context.isOpen = false
    return yield* charge({ tenant, total: new Decimal(context.cents).div(100) })
  },
})
const payroll = defineWorkflow({
  type: 'payroll',
  version: '1',
  types: { emitted: {} as { type: 'paid'; n: number; at: Date; fee: Decimal } },
  actors: { double },
  *run({ double, all, emit }, people: number) {
    const amounts = yield* all(range(people).map(n => double(n)))
    for (const n of amounts) emit({ type: 'paid', n, at: new Date(n), fee: new Decimal(n) })
    return amounts.length
  },
})
const sleeper = defineWorkflow({
  type: 'sleeper',
  version: '1',
  *run({ sleep }) {
    yield* sleep('1d')
  },
})
const parent = defineWorkflow({
  type: 'parent',
  version: '1',
  actors: { child: starts(sleeper) },
  *run({ child, all, key }, children: number) {
    yield* all(range(children).map(n => child({ key: `${key}-${n}`, input: undefined })))
  },
})
const photo = defineWorkflow({
  type: 'photo',
  version: '1',
  actors: { thumbnail },
  *run({ thumbnail }, image: Blob) {
    return yield* thumbnail(image)
  },
})
const report = defineWorkflow({
  type: 'report',
  version: '1',
  actors: { double },
  *run({ double }, { n }: { n: number; at: number }) {
    return yield* double(n)
  },
})

const model = await startModelServer(
  range(2).flatMap(() => [callsTools(['refund', { cents: 80 }]), says('Refunded.')]),
)
after(() => model[Symbol.asyncDispose]())
const support = defineAgent({
  type: 'support',
  version: '1',
  model: modelAt(model.url),
  tools: { refund: tool({ inputSchema: z.object({ cents: z.number() }), execute: async () => 'done' }) },
  toolApproval: { refund: 'user-approval' },
})
const actors = [cart, payroll, sleeper, parent, photo, report, support]

for (const members of [0, 3])
  describe(members === 0 ? 'embedded' : 'on three members', () => {
    const { path, remove } = temporaryDirectory()
    const options = { actors, queues: 'elsewhere', limits: testLimits } as const
    const stops: (() => Promise<unknown>)[] = []
    let runtime: Runtime
    let location: { path: string } | { servers: string } = { path }

    before(async () => {
      const server = members === 0 ? undefined : await startNatsServer()
      const cluster = server && { servers: server.url, shards: 6 }
      for (const n of range(members || 1)) {
        const one = await startRuntime({ ...options, path: server ? join(path, `${n}`) : path, cluster })
        stops.push(() => one.stop())
        runtime = one
      }
      if (server === undefined) return
      location = { servers: server.url }
      stops.push(() => server.stop())
    })
    after(async () => {
      for (const stop of stops) await stop()
      remove()
    })

    test('a workflow with schemas, calls, a class and a limit by key', async () => {
      const one = runtime.actor(cart, 'c')
      await one.start({})
      for (const _ of range(2))
        assert.equal(await one.call({ type: 'ADD', cents: '900' }, { id: 'click' }), 900)
      assert.equal(await one.select('exceeds', 800), true)
      await one.send({ type: 'CHECKOUT' })
      await assert.rejects(one.call({ type: 'ADD', cents: 1 }))
      assert.deepEqual(await one.output(), new Decimal(18))
    })

    test('1,000 outputs are awaited at once', async () => {
      const outputs = range(1_000).map(async n => {
        const one = runtime.actor(report, `r-${n}`)
        const output = one.output()
        await one.start({ n, at: 0 })
        return output
      })
      assert.deepEqual(
        await Promise.all(outputs),
        range(1_000).map(n => 2 * n),
      )
    })

    test('a step starts 500 activities, and one publishes 500 events, which a group handles in order', async () => {
      const group = await runtime.consumerGroup('bank', payroll)
      const paid: unknown[] = []
      await using _ = group.consume(({ event }) => void paid.push(event), { leaseMs: '10m' })
      await runtime.actor(payroll, 'may').start(500)
      assert.equal(await runtime.actor(payroll, 'may').output(), 500)
      await until(() => paid.length >= 500 || undefined)
      assert.deepEqual(
        paid,
        range(500).map(n => ({ type: 'paid', n: 2 * n, at: new Date(2 * n), fee: new Decimal(2 * n) })),
      )
    })

    test('a workflow with 400 linked actors is cancelled with them', async () => {
      const one = runtime.actor(parent, 'p')
      await one.start(400)
      await until(async () => (await runtime.count(sleeper, { status: 'active' })) === 400 || undefined)
      await one.cancel('no longer needed')
      await one.waitFor(({ status }) => status === 'stopped')
      assert.equal(await runtime.count(sleeper, { status: 'stopped' }), 400)
    })

    test('a worker gets a large value from a queue, and returns one', async () => {
      await using _ = await createWorker({
        ...location,
        queue: 'images',
        activities: { thumbnail },
        limits: inspectionLimits,
      })
      const one = runtime.actor(photo, 'p')
      await one.start(new Blob(['image'.repeat(400_000)]))
      assert.equal(await (await one.output()).text(), 'image')
    })

    test('a schedule starts an actor for each tick of a backfill', async () => {
      const schedule = await runtime.schedule('yearly', {
        cron: '0 0 1 1 *',
        start: report,
        missed: 'last',
        input: { n: 21 },
        overlap: 'allow',
      })
      assert.equal(await schedule.backfill(new Date('2020-01-01'), new Date('2022-06-01')), 3)
      for (const year of [2020, 2021, 2022])
        assert.equal(await runtime.actor(report, `yearly-${year}-01-01T00:00:00Z`).output(), 42)
      await schedule.remove()
    })

    test('a batch sends an event to the actors that match', async () => {
      const carts = range(30).map(n => runtime.actor(cart, `b-${n}`))
      await Promise.all(carts.map((one, n) => one.send({ type: 'ADD', cents: 1 + (n % 2) }, { start: {} })))
      const batch = await runtime.batch(
        'close',
        cart,
        { where: { cents: 2 } },
        { send: { type: 'CHECKOUT' } },
      )
      assert.deepEqual(await batch.output(), { matched: 15, applied: 15, skipped: 0, failed: 0 })
      assert.deepEqual(await carts[1]!.output(), new Decimal('0.04'))
    })

    test('an agent calls a tool once it is approved', async () => {
      const one = runtime.actor(support, 'case')
      await one.start({ prompt: 'Refund my order.' })
      const { toolCallId } = (await one.waitFor('#waiting')).context.waiting[0]!
      await one.send({ type: 'TOOL_APPROVAL', toolCallId, approved: true })
      assert.equal((await one.output()).text, 'Refunded.')
    })
  })
