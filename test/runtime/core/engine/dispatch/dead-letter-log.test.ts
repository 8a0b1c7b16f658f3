import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { createMachine, enqueueActions } from 'xstate'
import { defineMachine, ref } from '#runtime/index.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'

const meal = defineMachine({ version: '1', machine: createMachine({ id: 'meal' }) })
const rider = defineMachine({
  version: '1',
  create: () => undefined,
  machine: createMachine({
    id: 'rider',
    types: { events: {} as { type: 'TELL'; key: string; what: string } },
    on: {
      TELL: {
        actions: enqueueActions(({ enqueue, event }) =>
          enqueue.sendTo(ref(meal, event.key), { type: event.what }),
        ),
      },
    },
  }),
})

async function openKitchen(t: TestContext) {
  const named: string[] = []
  const warn = (fields: object, message: string) => {
    const { actor, event, sender } = fields as Record<string, string>
    if (message.includes('became a dead letter')) named.push(`${actor} ${event} from ${sender}`)
  }
  const rt = await engineFixture([meal, rider], {}, { warn, error() {} })
  t.after(() => rt.stop())
  async function tell(key: string, what: string) {
    await rt.actor(rider, 'r').send({ type: 'TELL', key, what })
    await rt.advance(0)
  }
  return { rt, named, tell }
}

test('a message that reaches nobody is logged while the clock stands still', async t => {
  const { named, tell } = await openKitchen(t)
  await tell('m-1', 'TAKEN')
  await tell('m-1', 'DELIVERED')
  assert.deepEqual(named, ['meal/m-1 TAKEN from rider/r', 'meal/m-1 DELIVERED from rider/r'])
})

test('in 10 s, one letter of each kind is logged, and at most ten kinds', async t => {
  const { rt, named, tell } = await openKitchen(t)
  for (const key of ['m-1', 'm-2', 'm-3']) await tell(key, 'TAKEN')
  assert.deepEqual(named, ['meal/m-1 TAKEN from rider/r'])
  for (let index = 0; index < 20; index++) await tell('m-1', `EVENT_${index}`)
  assert.equal(named.length, 10)
  await rt.advance('10s')
  await tell('m-4', 'TAKEN')
  assert.deepEqual(named.slice(10), ['meal/m-4 TAKEN from rider/r'])
})
