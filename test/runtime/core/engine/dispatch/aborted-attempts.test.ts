/** A workflow's refund, while the charge of a stopped child still runs. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tool } from 'ai'
import { fromPromise, setup } from 'xstate'
import { z } from 'zod'
import type { Limits } from '#actors/limits/limits.ts'
import { callsTools, modelAt, startModelServer } from '#examples/agents/model-server.ts'
import { defineAgent } from '#machines/agent/index.ts'
import { activity, defineMachine, defineWorkflow, saga, undo } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { gate } from '#test/support/engine-fixture.ts'

type Work = () => Promise<void>

const plain = (work: Work) => activity(work)
const cutShort = (work: Work) => activity(work, { overallMs: 500 })
const limited = (work: Work) => activity(work, { overallMs: '30s' })
/** A machine that invokes any logic. */
const invoking = (logic: unknown) =>
  setup({ actors: { logic: logic as ReturnType<typeof plain> } }).createMachine({
    id: 'invoking',
    initial: 'busy',
    states: {
      busy: { invoke: { src: 'logic', onDone: 'end' }, on: { CANCEL: 'end' } },
      end: { type: 'final' },
    },
  })

interface Shop {
  readonly pay?: (charge: Work) => unknown
  readonly refund?: (refund: Work) => unknown
  readonly limits?: Partial<Limits>
  readonly losesRace?: true
  /** Whether the order is a saga, beside a timer that is no part of its compensation. */
  readonly isSaga?: true
}

/** Stops an order during its charge. */
async function stopped({
  pay = work => invoking(plain(work)),
  refund = plain,
  limits,
  losesRace,
  isSaga,
}: Shop) {
  const effects: string[] = []
  const [began, provider] = [gate(), gate()]
  const charge: Work = async () => {
    began.open()
    await provider.opened
    effects.push('charge')
  }
  const typed = activity(async (_: { input: { prompt: string } }) => {})
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: {
      pay: pay(charge) as typeof typed,
      refund: refund(async () => void effects.push('refund')) as ReturnType<typeof plain>,
    },
    *run({ pay, refund, race, sleep, all }) {
      function* buy() {
        yield* undo(() => refund())
        yield* race({ paid: pay({ prompt: 'Pay' }), late: sleep('10s') })
        throw new Error('not shipped')
      }
      yield* isSaga ? all([saga(buy), sleep('20s')]) : buy()
    },
  })
  const runtime = await createTestRuntime({
    actors: [order],
    activityWaitMs: 0,
    skipTime: false,
    limits: { ...limits },
  })
  const handle = runtime.actor(order, 'o')
  await handle.start()
  await began.opened
  await (losesRace ? runtime.advance('10s') : handle.cancel('changed my mind'))
  await runtime.advance('1s')
  return { runtime, handle, effects, provider, [Symbol.asyncDispose]: () => runtime.stop() }
}

async function assertRefundsLast(options: Shop): Promise<void> {
  await using shop = await stopped(options)
  shop.provider.open()
  await assert.rejects(shop.handle.output())
  assert.deepEqual(shop.effects, ['charge', 'refund'])
}

const WAITING: Record<string, Shop> = {
  'of a canceled machine': {},
  'within a saga': { losesRace: true, isSaga: true },
  'within a saga, if a child refunds': {
    losesRace: true,
    isSaga: true,
    refund: work => invoking(plain(work)),
  },
  'of a machine that lost a race': { losesRace: true },
  'of a machine that its cancelEvent ends': {
    pay: work =>
      defineMachine({ machine: invoking(plain(work)), version: '1', cancelEvent: { type: 'CANCEL' } }),
  },
  'of a grandchild that a later commit stops': {
    pay: work => invoking(invoking(invoking(plain(work)))),
    limits: { commitCommandsMax: 1 },
  },
  'that its overallMs has cut short': { losesRace: true, pay: cutShort },
  'that its overallMs has cut short within a saga': { losesRace: true, isSaga: true, pay: cutShort },
  'that its overallMs has cut short in a child': { losesRace: true, pay: work => invoking(cutShort(work)) },
  'that its overallMs has cut short after a cancellation': { pay: cutShort },
  'if both have an overallMs': { pay: cutShort, refund: limited },
  'of a canceled machine, if the refund has an overallMs': { refund: limited },
  'with only one slot': { limits: { activitiesRunningMax: 1 } },
  'if it runs at most once': { refund: work => activity(work, { once: true }) },
  'if they share a limit': {
    pay: work => invoking(activity(work, { concurrency: 1, limitKey: 'bank' })),
    refund: work => activity(work, { concurrency: 1, limitKey: 'bank' }),
  },
  'if both are promises of machines': {
    pay: work => invoking(fromPromise(work)),
    refund: work => invoking(fromPromise(work)),
  },
}
for (const [name, shop] of Object.entries(WAITING))
  test(`a refund waits for the charge ${name}`, () => assertRefundsLast(shop))

test('a refund waits for the tool of a canceled agent', async () => {
  await using server = await startModelServer([callsTools(['charge', {}])])
  await assertRefundsLast({
    pay: execute =>
      defineAgent({
        type: 'buyer',
        version: '1',
        model: modelAt(server.url),
        tools: { charge: tool({ inputSchema: z.object({}), execute }) },
      }),
  })
})

test('a charge that never ends delays the refund by its attemptMs, or else by five minutes', async () => {
  for (const [logicOf, waitMs] of [
    [plain, 60_000],
    [(work: Work) => fromPromise(work), 300_000],
  ] as const) {
    await using shop = await stopped({ pay: work => invoking(logicOf(work)) })
    await shop.runtime.advance(waitMs - 2_000)
    assert.deepEqual(shop.effects, [])
    await shop.runtime.advance(1_000)
    assert.deepEqual(shop.effects, ['refund'])
  }
})

test('a charge that its overallMs has cut short delays the refund for the rest of its attemptMs', async () => {
  await using shop = await stopped({ pay: cutShort })
  await shop.runtime.advance('58s')
  assert.deepEqual(shop.effects, [])
  await shop.runtime.advance('1s')
  assert.deepEqual(shop.effects, ['refund'])
})

test('a refund that could time out meanwhile waits for half of its time, and runs once', async () => {
  await using shop = await stopped({ refund: limited })
  await shop.runtime.advance('13s')
  assert.deepEqual(shop.effects, [])
  await shop.runtime.advance('1s')
  assert.deepEqual(shop.effects, ['refund'])
  await shop.runtime.advance('2m')
  assert.deepEqual(shop.effects, ['refund'])
})

test('a refund does not wait for onStop: continue, or if it has only five seconds', async () => {
  const hurried = (work: Work) =>
    defineWorkflow({
      type: 'hurried',
      version: '1',
      actors: { refund: plain(work) },
      *run({ race, refund, sleep }) {
        yield* race({ done: refund(), late: sleep('5s') })
      },
    })
  const shops: Shop[] = [
    { pay: work => invoking(activity(work, { onStop: 'continue' })) },
    { refund: work => activity(work, { overallMs: '5s' }) },
    { refund: hurried },
  ]
  for (const options of shops) {
    await using shop = await stopped(options)
    assert.deepEqual(shop.effects, ['refund'])
  }
})

test('a delayed refund runs after a crash', async () => {
  await using shop = await stopped({})
  assert.deepEqual(shop.effects, [])
  await shop.runtime.crash()
  await shop.runtime.advance(0)
  assert.deepEqual(shop.effects, ['refund'])
})

test('a second cancellation and a retry neither hasten nor double a delayed refund', async () => {
  await using shop = await stopped({})
  await shop.handle.cancel('again')
  await shop.handle.retry()
  await shop.runtime.advance('1s')
  shop.provider.open()
  await assert.rejects(shop.handle.output())
  assert.deepEqual(shop.effects, ['charge', 'refund'])
})

test('a crash fails a delayed refund that has only one attempt, and a retry runs it', async () => {
  await using shop = await stopped({ refund: work => activity(work, { retry: { attempts: 1 } }) })
  await shop.runtime.crash()
  await shop.runtime.advance(0)
  assert.deepEqual(shop.effects, [])
  await assert.rejects(shop.handle.output(), /a compensation has failed/)
  await shop.handle.retry()
  await shop.runtime.advance(0)
  assert.deepEqual(shop.effects, ['refund'])
})

test('a termination drops a delayed refund', async () => {
  await using shop = await stopped({})
  await shop.handle.terminate('by hand')
  shop.provider.open()
  await shop.runtime.advance('10m')
  assert.deepEqual(shop.effects, ['charge'])
})
