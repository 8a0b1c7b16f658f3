import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type AnyStateMachine, createMachine, enqueueActions, raise, sendTo } from 'xstate'
import { fingerprint } from '#machines/define/define-actor.ts'
import { defineMachine } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'

const logger = { warn() {}, error() {} }
const EXPIRE = { type: 'EXPIRE' }
const day = Temporal.Duration.from({ days: 1 })

/** A machine whose event `OPEN` enters a state with this config. */
function machineWith(open: object, implementations: object = {}): AnyStateMachine {
  const states = { new: { on: { OPEN: 'open' } }, open: { on: { EXPIRE: 'expired' }, ...open }, expired: {} }
  return createMachine({ id: 'order', initial: 'new', states } as never, implementations as never)
}

const WAYS: Record<string, (delay: never) => AnyStateMachine> = {
  raise: delay => machineWith({ entry: raise(EXPIRE, { delay }) }),
  'a named action': delay =>
    machineWith({ entry: 'expire' }, { actions: { expire: raise(EXPIRE, { delay }) } }),
  enqueueActions: delay =>
    machineWith({ entry: enqueueActions(({ enqueue }) => enqueue.raise(EXPIRE, { delay })) }),
  sendTo: delay => machineWith({ entry: sendTo(({ self }) => self, EXPIRE, { delay }) }),
  after: delay => machineWith({ after: { due: 'expired' } }, { delays: { due: delay } }),
}

for (const executor of ['compiled', 'reference'] as const)
  for (const [way, machineOf] of Object.entries(WAYS)) {
    const define = (delay: unknown) =>
      defineMachine({ machine: machineOf(delay as never), type: 'order', version: '1', executor })

    test(`${way} of a ${executor} machine waits for a duration, or until a time`, async () => {
      for (const delay of [day, () => day, () => Temporal.Now.instant().add({ hours: 24 })]) {
        const order = define(delay)
        await using runtime = await createTestRuntime({ actors: [order], logger })
        const handle = runtime.actor(order, 'o')
        await handle.start(undefined)
        await handle.send({ type: 'OPEN' })
        await runtime.advance(86_399_999)
        assert.equal((await handle.getSnapshot())?.value, 'open')
        await runtime.advance(1)
        assert.equal((await handle.getSnapshot())?.value, 'expired')
      }
    })

    test(`${way} of a ${executor} machine fails on an invalid delay, and takes a negative one`, async () => {
      let delay: unknown
      const order = define(() => delay)
      await using runtime = await createTestRuntime({ actors: [order], logger })
      const handle = runtime.actor(order, 'o')
      await handle.start(undefined)
      await assert.rejects(handle.send({ type: 'OPEN' }), /the delay of .* is undefined/)
      delay = Temporal.Duration.from({ months: 1 })
      await assert.rejects(handle.send({ type: 'OPEN' }), /no fixed length: give a time/)
      delay = day.negated()
      await handle.send({ type: 'OPEN' })
      await runtime.advance(0)
      assert.equal((await handle.getSnapshot())?.value, 'expired')
    })
  }

test('a step of format 13 raises an event at once if its delay is no number, as 2.0 did', async () => {
  const order = defineMachine({ machine: WAYS.raise!(day as never), type: 'order', version: '1' })
  await using runtime = new VirtualTimeRuntime({ actors: [order], logger, format: () => 13 })
  await runtime.actor(order, 'o').start(undefined)
  assert.equal((await runtime.actor(order, 'o').ask({ type: 'OPEN' })).snapshot.value, 'expired')
})

test("a duration counts in a machine's structure as its milliseconds do", () => {
  for (const machineOf of [WAYS.raise!, WAYS.after!])
    assert.equal(fingerprint(machineOf(day as never)), fingerprint(machineOf(86_400_000 as never)))
})

test('a named delay with months is refused with its definition', () => {
  const machine = WAYS.after!(Temporal.Duration.from({ years: 1 }) as never)
  assert.throws(() => defineMachine({ machine, version: '1' }), /P1Y, but months and years/)
})
