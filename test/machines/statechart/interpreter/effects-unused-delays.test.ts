/** XState accepts a delay of NaN in a state that an `always` leaves at once, since that timer never runs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign, setup } from 'xstate'
import { defineMachine } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'

const RETRY_MS = [1_000]
const logger = { warn() {}, error() {} }

function dunningWith(failuresMax: number) {
  return setup({
    types: { context: {} as { failures: number } },
    delays: { untilRetry: ({ context }) => Number(RETRY_MS[context.failures - 1]) },
  }).createMachine({
    id: 'dunning',
    context: { failures: 0 },
    initial: 'collecting',
    states: {
      collecting: {
        on: {
          FAILED: { target: 'pastDue', actions: assign({ failures: ({ context }) => context.failures + 1 }) },
        },
      },
      pastDue: {
        always: { guard: ({ context }) => context.failures > failuresMax, target: 'canceled' },
        after: { untilRetry: 'collecting' },
      },
      canceled: {},
    },
  })
}

for (const executor of ['compiled', 'reference'] as const)
  test(`a delay of NaN fails a step only if its state stays active (${executor})`, async () => {
    const leaving = defineMachine({ type: 'leaving', version: '1', machine: dunningWith(1), executor })
    const staying = defineMachine({ type: 'staying', version: '1', machine: dunningWith(2), executor })
    await using runtime = await createTestRuntime({ actors: [leaving, staying], logger })
    const actors = [runtime.actor(leaving, 'ann'), runtime.actor(staying, 'ann')] as const
    for (const actor of actors) await actor.send({ type: 'FAILED' }, { start: undefined })
    await runtime.advance('1s')
    assert.equal((await actors[0].ask({ type: 'FAILED' })).snapshot.value, 'canceled')
    await assert.rejects(actors[1].ask({ type: 'FAILED' }), /is NaN, expected milliseconds/)
  })

test('an upgrade can pass through such a state', async () => {
  const old = defineMachine({ version: '1', machine: dunningWith(1) })
  const migrate = () => ({ value: 'pastDue', context: { failures: 2 } }) as const
  const next = defineMachine({ version: '2', previous: [old], machine: dunningWith(1), migrate })
  await using runtime = await createTestRuntime({ actors: [old], logger })
  await runtime.actor(old, 'ann').start()
  await runtime.deploy({ actors: [next] })
  assert.equal((await runtime.actor(next, 'ann').upgrade()).snapshot.value, 'canceled')
})
