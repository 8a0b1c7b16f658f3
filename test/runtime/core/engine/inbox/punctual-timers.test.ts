/** Dates that have passed, for actors that start while the shard catches up. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setup } from 'xstate'
import { type AnyDefinition, activity, defineMachine, defineWorkflow } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, listeningLogger } from '#test/support/engine-fixture.ts'

const actors = { charge: activity(async () => {}), check: activity(async () => {}) }
const charging = { invoke: { src: 'charge' } }
const checking = { invoke: { src: 'check', onDone: 'next' } }
const waiting = { on: { CANCEL: {} }, after: { date: 'charging' } }
const parallel = {
  type: 'parallel',
  states: { charging, reminder: { on: { CANCEL: {} }, after: { date: {} } } },
}

function tripWith(config: object) {
  const machine = setup({
    types: { input: 0, context: {} as { date: number } },
    actors,
    delays: { date: ({ context }) => context.date - Date.now() },
  }).createMachine({ id: 'trip', context: ({ input }) => ({ date: input }), ...config })
  return defineMachine({ machine, version: '1' })
}

const TRIPS: Record<string, AnyDefinition> = {
  'beside the charge': tripWith(parallel),
  'before the charge': tripWith({ initial: 'waiting', states: { waiting, charging } }),
  'after another call': tripWith({ initial: 'checking', states: { checking, next: parallel } }),
  'in a workflow': defineWorkflow({
    type: 'trip',
    actors,
    *run({ check, sleep, charge }, date: number) {
      yield* check()
      yield* sleep(new Date(date))
      yield* charge()
    },
  }),
}

/** The input is never read to its end. @param startAfterMs from the date to when the start was stored */
async function countCharges(t: TestContext, trip: AnyDefinition, startAfterMs?: number): Promise<number> {
  const rt = new VirtualTimeRuntime({ actors: [trip], logger: listeningLogger(), inputs: ['outbox'] })
  t.after(() => rt.stop())
  const date = rt.clock.now() - 60_000
  const command = { kind: 'start', commandId: 's', target: 'trip/t', input: date } as const
  if (startAfterMs === undefined) await rt.actor(trip, 't').start(date)
  else
    await new Promise(respond =>
      rt.engine.shard.host.feed({
        command,
        bytes: 1,
        storedAt: date + startAfterMs,
        isOfOutbox: true,
        respond,
      }),
    )
  await rt.advance('1s')
  assertReplays(rt)
  return rt.calls('charge').length
}

for (const [name, trip] of Object.entries(TRIPS))
  test(`a date holds up a call only if it passed after the start was stored (${name})`, async t => {
    assert.deepEqual(
      [await countCharges(t, trip), await countCharges(t, trip, 1), await countCharges(t, trip, -1)],
      [1, 1, 0],
    )
  })
