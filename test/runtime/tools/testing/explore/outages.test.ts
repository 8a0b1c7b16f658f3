import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type AnyActorLogic, assign, fromPromise, setup } from 'xstate'
import { activity, defineMachine, defineWorkflow, saga, sleep, step, undo } from '#runtime/index.ts'
import { type Exploration, type ExploreOptions, explore } from '#runtime/tools/testing/index.ts'

const logger = { warn() {}, error() {} }
const OUTAGES: ExploreOptions = { outages: true, only: ({ kind }) => kind === 'outage', onProgress() {} }
const succeeds = async () => {}

/** Counts the notes that come after its charge. Each run adds its state and that count to `ends`. */
function noting(charge: AnyActorLogic, ends: string[], { notes = 4, waits = false } = {}): Exploration {
  const machine = setup({ actors: { charge } }).createMachine({
    id: 'order',
    context: { notes: 0 },
    initial: 'charging',
    states: {
      charging: { invoke: { src: 'charge', onDone: 'paid' } },
      paid: {
        on: { NOTE: { actions: assign({ notes: ({ context }) => context.notes + 1 }) } },
        after: { 86400000: 'closed' },
      },
      closed: {},
    },
  })
  // The notes that this machine ignores show how long an outage has lasted.
  const order = defineMachine({ machine, version: '1', unhandled: 'ignore' })
  return {
    actors: [order],
    logger,
    async scenario(runtime) {
      const handle = runtime.actor(order, 'o')
      await handle.start()
      for (let sent = 0; sent < notes; sent++) {
        await (waits ? handle.waitFor('paid') : runtime.advance('10m'))
        await handle.send({ type: 'NOTE' })
      }
    },
    async check(runtime) {
      const { value, context } = (await runtime.actor(order, 'o').getSnapshot())!
      ends.push(`${value} ${context.notes}`)
    },
  }
}

const CALLS = {
  'an activity': activity(succeeds),
  'an activity with `once`': activity(succeeds, { once: true }),
  'an activity of a queue': activity(succeeds, { queue: 'payments' }),
  'a promise': fromPromise(succeeds),
}

for (const [name, charge] of Object.entries(CALLS))
  test(`${name} outlasts one, two and all of the next messages`, async () => {
    const ends: string[] = []
    const tried = await explore(() => noting(charge, ends), OUTAGES)
    assert.deepEqual(ends, ['paid 4', 'paid 4', 'paid 3', 'paid 2', 'paid 0'])
    assert.equal(tried[1]?.description, '`charge` of order/o outlasted the next 2 messages')
    await explore(() => noting(charge, ends), { only: tried[1].label })
    assert.deepEqual(ends.slice(5), ['paid 2'])
  })

test('a wait for a state ends an outage', async () => {
  const ends: string[] = []
  await explore(() => noting(activity(succeeds), ends, { notes: 1, waits: true }), OUTAGES)
  assert.deepEqual(ends, ['paid 1', 'paid 1', 'paid 1'])
})

test('outages need their option', async () => {
  const exploring = (outages: unknown) =>
    explore(() => noting(activity(succeeds), []), { ...OUTAGES, outages: outages as boolean })
  await assert.rejects(exploring(undefined), /chose none/)
  await assert.rejects(exploring('yes'), /outages.*true or false/)
})

test('the check waits for a distant retry, and for no later timer', async () => {
  const charge = activity(async ({ attempt }) => {
    if (attempt === 1) throw Object.assign(new Error('429'), { retryAfterMs: 3_600_000 })
  })
  const ends: string[] = []
  await explore(() => noting(charge, ends, { notes: 0 }), { only: 'crash-after:order/o:1' })
  assert.deepEqual(ends, ['paid 0'])
})

test('the check waits for a cleanup that sleeps, also if the cancellation comes during an outage', async () => {
  const trip = defineWorkflow({
    type: 'trip',
    version: '1',
    *run() {
      yield* saga(function* () {
        yield* undo(function* () {
          yield* sleep('2h')
          yield* step('refund', succeeds)
        })
        yield* step('charge', succeeds)
        yield* sleep('1d')
      })
    },
  })
  const tried = await explore(
    () => ({
      actors: [trip],
      async scenario(runtime) {
        await runtime.actor(trip, 't').start()
        await runtime.advance('10m')
        await runtime.actor(trip, 't').cancel('ill')
      },
      check: runtime =>
        assert.deepEqual([runtime.calls('charge').length, runtime.calls('refund').length], [1, 1]),
    }),
    OUTAGES,
  )
  assert.equal(tried[0]?.label, 'outage:trip/t:charge:1:1')
})
