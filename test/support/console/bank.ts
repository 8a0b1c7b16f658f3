/** A runtime with its console, for tasks whose counts no other task may change. It hides the field `secret`. */
import type { TestContext } from 'node:test'
import { assign, setup } from 'xstate'
import { z } from 'zod'
import {
  type ActivityArguments,
  activity,
  createRuntime,
  defineMachine,
  defineWorkflow,
  each,
  sends,
} from '#runtime/index.ts'
import { listeningLogger } from '../engine-fixture.ts'
import { temporaryDirectory } from '../journal-files.ts'
import { serverFor } from '../nats/nats-fixture.ts'
import { payout } from '../paused-payouts.ts'
import { NEVER_MS, testLimits } from '../timeouts.ts'
import { untilEqual } from '../until.ts'
import { type Fixture, serve } from './fixture.ts'
import { Tab } from './tab.ts'

function actorsOf() {
  /** `checkCredit` runs before each credit is admitted, and the maps describe the transfers to each recipient. */
  const world = {
    checkCredit: async () => {},
    credits: 0,
    attempts: new Map<string, number>(),
    keys: new Map<string, string>(),
  }
  const machine = setup({
    types: {
      events: {} as { type: 'OPEN' } | { type: 'CREDIT'; cents: number } | { type: 'FEE'; cents: number },
    },
  }).createMachine({
    context: { cents: 0 },
    initial: 'new',
    on: {
      CREDIT: {
        actions: [
          assign({ cents: ({ context, event }) => context.cents + event.cents }),
          () => void world.credits++,
        ],
      },
    },
    states: {
      new: { on: { OPEN: 'open' } },
      open: {
        on: {
          FEE: {
            guard: ({ event }) => event.cents > 0,
            actions: assign(({ context, event }) => {
              if (event.cents === 13) throw new Error('the fee table has no such row')
              return { cents: context.cents - event.cents }
            }),
          },
        },
      },
    },
  })
  const CREDIT = z.object({ cents: z.number() }).refine(() => world.checkCredit().then(() => true))
  const account = defineMachine({ type: 'account', machine, events: { CREDIT } })
  const billing = defineWorkflow({
    type: 'billing',
    actors: { fee: sends(account) },
    *run({ fee }, { key, fees }: { key: string; fees: number[] }) {
      for (const cents of fees) yield* fee({ key, event: { type: 'FEE', cents } })
    },
  })
  const transfer = async ({ input, idempotencyKey }: ActivityArguments<{ to: string }>) => {
    world.attempts.set(input.to, (world.attempts.get(input.to) ?? 0) + 1)
    world.keys.set(input.to, idempotencyKey)
    throw new Error('the bank has timed out')
  }
  // A call whose first attempt would begin after `pauseAfterMs` is paused without one, so a busy machine needs time.
  const pausing = () =>
    each(activity(transfer, { retry: { initialMs: 5, pauseAfterMs: 1_000 } }), { concurrency: 50 })
  const payroll = defineWorkflow({
    type: 'payroll',
    actors: { pay: pausing() },
    *run({ pay }, items: { to: string }[]) {
      yield* pay(items)
    },
  })
  const child = setup({ actors: { pay: pausing() } }).createMachine({
    invoke: { src: 'pay', input: [{ to: 'the branch' }] },
  })
  const company = defineMachine({
    type: 'company',
    machine: setup({ actors: { child } }).createMachine({ invoke: { id: 'branch', src: 'child' } }),
  })
  const rent = defineWorkflow({
    type: 'rent',
    actors: { transfer: activity(transfer, { retry: { initialMs: NEVER_MS, maxMs: NEVER_MS } }) },
    *run({ transfer }, input: { to: string; secret?: string }) {
      yield* transfer(input)
    },
  })
  return { world, account, billing, payroll, company, rent, payout }
}

export async function startBank(t: TestContext, { browser, isCluster }: Fixture) {
  const { world, ...actors } = actorsOf()
  const { path, remove } = temporaryDirectory()
  const runtime = await createRuntime({
    actors: Object.values(actors),
    path,
    limits: { ...testLimits, leaveMsMax: 100 },
    cluster: isCluster ? { servers: (await serverFor(t)).url, shards: 3 } : undefined,
    logger: listeningLogger(),
    redact: ['secret'],
    authorize: () => 'alexandra.meier@example.com',
  })
  const origin = await serve(t, runtime.console)
  const context = await browser.newContext({ reducedMotion: 'reduce' })
  const countOf = async (kind: string) =>
    (await runtime.problems()).reduce((sum, problem) => sum + (problem.kind === kind ? problem.count : 0), 0)
  return {
    ...{ ...actors, world, runtime, countOf },
    open: (test: TestContext, link: string) => Tab.open(test, context, `${origin}/#/${link}`),
    centsOf: async (key: string) => (await runtime.actor(actors.account, key).getSnapshot())?.context.cents,
    /** Makes an account with a dead letter for each fee, and opens it, so that it takes fees from then on. */
    async earlyFees(key: string, fees: number[]) {
      const before = await countOf('deadLetter')
      await runtime.actor(actors.account, key).start(undefined)
      await runtime.actor(actors.billing, key).start({ key, fees })
      await untilEqual(() => countOf('deadLetter'), before + fees.length)
      await runtime.actor(actors.account, key).send({ type: 'OPEN' })
    },
    async pausedPayroll(key: string, count: number) {
      const actor = runtime.actor(actors.payroll, key)
      await actor.start(Array.from({ length: count }, (_, at) => ({ to: `${key}-${at}` })))
      await untilEqual(
        async () => (await actor.pending()).filter(({ state }) => state === 'paused').length,
        count,
      )
      return actor
    },
    async [Symbol.asyncDispose]() {
      await context.close()
      await runtime.stop().finally(remove)
    },
  }
}

export type Bank = Awaited<ReturnType<typeof startBank>>
