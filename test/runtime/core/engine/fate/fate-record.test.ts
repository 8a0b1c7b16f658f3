import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine } from 'xstate'
import { defineMachine, defineWorkflow } from '#runtime/index.ts'
import { assertReplays, deadLetters, engineFixture, entriesAt } from '#test/support/engine-fixture.ts'

const machine = createMachine({
  id: 'order',
  initial: 'open',
  states: { open: { on: { CANCEL: 'canceled' } }, canceled: { type: 'final' } },
})
const order = defineMachine({ machine, version: '1', unhandled: 'record' })
const LATE = { type: 'DELIVERED' } as const

test("with unhandled: 'record' a machine that is done stores a late event once, also across a crash", async () => {
  await using rt = await engineFixture([order])
  const actor = rt.actor(order, 'o')
  await actor.start()
  assert.equal((await actor.ask(LATE)).handled, false)
  await actor.send({ type: 'CANCEL' })
  const late = await actor.ask(LATE, { id: 'late' })
  assert.deepEqual([late.handled, late.snapshot.status], [false, 'done'])
  await rt.crash()
  assert.equal((await actor.ask(LATE, { id: 'late' })).duplicate, true)
  const stored = entriesAt(rt, 'order/o').filter(({ command }) => command.commandId === 'late')
  assert.deepEqual(
    stored.map(({ outcome }) => outcome),
    ['unhandled'],
  )
  assert.deepEqual(deadLetters(rt), [])
  assertReplays(rt)
})

test('a terminated actor still refuses it', async () => {
  await using rt = await engineFixture([order])
  const actor = rt.actor(order, 'o')
  await actor.start()
  await actor.terminate('by hand')
  await assert.rejects(actor.ask(LATE), { code: 'NotHandled' })
})

test('a workflow that is done stores an event, and refuses a call, to which it cannot reply', async () => {
  const job = defineWorkflow({
    type: 'job',
    version: '1',
    unhandled: 'record',
    types: { events: {} as typeof LATE },
    *run({ receive }) {
      yield* receive('DELIVERED')
    },
  })
  await using rt = await engineFixture([job])
  const actor = rt.actor(job, 'j')
  await actor.start()
  await actor.send(LATE)
  await actor.send(LATE)
  assert.equal(entriesAt(rt, 'job/j').at(-1)?.outcome, 'unhandled')
  await assert.rejects(actor.call(LATE), { code: 'NotHandled' })
})

test("an older version that states the default, as the refusal advises, keeps its actors' dead letters", async () => {
  const newest = { machine, version: '2', unhandled: 'refuse' } as const
  const previous = [defineMachine({ machine, version: '1' })]
  assert.throws(
    () => defineMachine({ ...newest, previous }),
    /such as 'default' to leave its actors as they are/,
  )
  const older = defineMachine({ machine, version: '1', unhandled: 'default' })
  await using rt = await engineFixture([older])
  await rt.actor(older, 'o').start()
  await rt.deploy({ actors: [defineMachine({ ...newest, previous: [older] })] })
  const sent = { kind: 'message', commandId: 'sent', sender: 'other/o', target: 'order/o' } as const
  rt.engine.shard.host.submit({ ...sent, mustArrive: true, event: LATE })
  await rt.advance(0)
  assert.match(deadLetters(rt)[0]!.error.message, /has no code for 'DELIVERED'/)
})
