/** The kinds of work of the loads bench. They use only public exports. */
import assert from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import * as perdure from 'perdure'
import { defineMachine, defineWorkflow } from 'perdure'
import { assign, setup } from 'xstate'
import { scattered } from '../scattered.ts'
import { services } from '../services.ts'
import { bareInserts, plainOrders } from './baselines.ts'
import { start } from './build.ts'
import type { Case, Setting, Work } from './cases.ts'
import { minimalOrders, oldOrders, orders, pendingCharges, recovery } from './orders.ts'

interface Order {
  readonly orderId: string
  readonly amount: number
}

const LONG_LIVED_ACTORS = 256
const DISTINCT_RESULTS = 61
const WORKER_CONCURRENCY = 100

const { activity, step } = perdure

export const WORK: Record<Case['work'], (setting: Setting) => Promise<Work | undefined>> = {
  events,
  results,
  workflows,
  steps: workflows,
  jobs,
  orders,
  verdicts: orders,
  oldOrders,
  pendingCharges,
  recovery,
  minimalOrders,
  plainOrders,
  bareInserts,
}

/** An event that changes one number in the context of a long-lived actor. */
async function events(setting: Setting): Promise<Work> {
  const machine = setup({
    types: {
      input: {} as object[],
      context: {} as { rows: object[]; visits: number; since?: Date },
      events: {} as { type: 'VISIT' },
    },
  }).createMachine({
    id: 'cart',
    context: ({ input }) => ({ rows: input, visits: 0, ...(setting.hasDate && { since: new Date(0) }) }),
    on: { VISIT: { actions: assign({ visits: ({ context }) => context.visits + 1 }) } },
  })
  const cart = defineMachine({
    machine,
    version: '1',
    ...(setting.hasAttributes && { attributes: ({ context }) => ({ visits: context.visits }) }),
  })
  const runtime = await start(setting, { actors: [cart] })
  const cartOf = (n: number) => runtime.actor(cart, keyOf(n % LONG_LIVED_ACTORS))
  await Promise.all(Array.from({ length: LONG_LIVED_ACTORS }, (_, n) => cartOf(n).start(rowsOf(n, setting))))
  return {
    run: n => cartOf(n).send({ type: 'VISIT' }),
    async stop() {
      const visits = Math.ceil((setting.warmUp + setting.count) / LONG_LIVED_ACTORS)
      assert.equal((await cartOf(0).getSnapshot())?.context.visits, visits)
      await runtime.stop()
    },
  }
}

/** A workflow of four activities that each return a list of rows with dates. */
async function results(setting: Setting): Promise<Work> {
  const pages = Array.from({ length: DISTINCT_RESULTS }, (_, n) =>
    rowsOf(n, setting).map(row => ({ ...row, updatedAt: new Date(1.7e12 + 7_919 * row.id) })),
  )
  let calls = 0
  const report = defineWorkflow({
    type: 'report',
    version: '1',
    actors: { query: activity(async () => pages[calls++ % pages.length]!) },
    *run({ query }, input: Order) {
      let rows = 0
      for (let page = 0; page < 4; page++) rows += (yield* query(input)).length
      return rows
    },
  })
  const runtime = await start(setting, { actors: [report] })
  return {
    async run(n) {
      const actor = runtime.actor(report, keyOf(n))
      await actor.start({ orderId: keyOf(n), amount: 10 })
      assert.equal(await actor.output(), 4 * pages[0]!.length)
    },
    stop: () => runtime.stop(),
  }
}

/** A workflow of four activities or four inline steps, from its start to its output. */
async function workflows(setting: Setting): Promise<Work | undefined> {
  const isInline = setting.work === 'steps'
  if (isInline && step === undefined) return undefined
  const withActivities = defineWorkflow({
    type: 'order',
    version: '1',
    actors: {
      enrich: activity(services.enrich),
      score: activity(services.score),
      charge: activity(({ input }: { input: string }) => services.charge(input)),
      notify: activity(services.notify),
    },
    *run({ enrich, score, charge, notify }, input: Order) {
      yield* enrich(input)
      if ((yield* score(input)) > 0.7) return 'rejected'
      const receipt = yield* charge(input.orderId)
      yield* notify(input)
      return receipt
    },
  })
  const withSteps = defineWorkflow({
    type: 'order',
    version: '1',
    *run(_, { orderId }: Order) {
      yield* step('enrich', services.enrich)
      if ((yield* step('score', services.score)) > 0.7) return 'rejected'
      const receipt = yield* step('charge', () => services.charge(orderId))
      yield* step('notify', services.notify)
      return receipt
    },
  })
  const runtime = await start(setting, { actors: [isInline ? withSteps : withActivities] })
  return {
    async run(n) {
      const orderId = keyOf(n)
      const actor = isInline ? runtime.actor(withSteps, orderId) : runtime.actor(withActivities, orderId)
      await actor.start({ orderId, amount: 10 })
      assert.equal(await actor.output(), `r-${orderId}`)
    },
    stop: () => runtime.stop(),
  }
}

/** An empty job through a queue and a worker on the control socket, until its result is stored. */
async function jobs(setting: Setting): Promise<Work> {
  let ran = 0
  const work = activity(async () => ++ran, { queue: 'jobs' })
  const job = defineWorkflow({
    type: 'job',
    version: '1',
    actors: { work },
    *run({ work }, n: number) {
      return yield* work(n)
    },
  })
  const runtime = await start(setting, { actors: [job], queues: 'elsewhere' })
  const worker = await perdure.createWorker({
    path: setting.path,
    queue: 'jobs',
    activities: { work },
    concurrency: WORKER_CONCURRENCY,
  })
  return {
    run: n => runtime.actor(job, keyOf(n)).start(n),
    async finish(total) {
      while (ran < total || (await runtime.count(job, { status: 'active' })) > 0) await delay(5)
    },
    async stop() {
      await worker.stop()
      await runtime.stop()
    },
  }
}

/** As long as a ULID. */
function keyOf(n: number): string {
  return `${scattered(n)}-${scattered(7_919 * n + 1)}-${scattered(104_729 * n + 2)}`
}

/** Rows as a database returns them, of a little over 100 bytes each. They differ for each `n`. */
function rowsOf(n: number, { kb = 1 }: Case): { id: number }[] {
  const length = Math.round(10 * kb)
  return Array.from({ length }, (_, row) => ({
    id: n * length + row,
    sku: scattered(n * length + row),
    name: 'stainless steel kettle, 1.7 liters',
    price: 0.75 * row,
    stock: row % 9,
    sizes: ['m', 'xl'],
  }))
}
