/** The reason of a cancellation or termination reaches clean-up code, the actors below, starters and clients. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { assign, createMachine } from 'xstate'
import { z } from 'zod'
import { activity, defineMachine, defineWorkflow, each, type PerdureError, starts } from '#runtime/index.ts'
import { runtimeFor } from '#test/support/retry-fixture.ts'

function tree(t: TestContext) {
  const notes: Record<string, string | undefined> = {}
  const note = activity<void, { name: string; reason: string | undefined }>(async ({ input }) => {
    notes[input.name] = input.reason
  })
  const part = defineWorkflow({
    type: 'part',
    version: '1',
    types: { events: {} as { type: 'FINISH' | 'CLEAN' } },
    actors: { note },
    *run({ note, receive, cancelReason }, name: string) {
      try {
        yield* receive('FINISH')
      } finally {
        if (name === 'slow') yield* receive('CLEAN')
        yield* note({ name, reason: cancelReason() })
      }
    },
  })
  const machine = defineMachine({
    cancelEvent: reason => ({ type: 'QUIT', reason }),
    machine: createMachine({
      id: 'machine',
      context: { reason: '' },
      initial: 'on',
      states: {
        on: { on: { QUIT: { target: 'off', actions: assign({ reason: ({ event }) => event.reason }) } } },
        off: { type: 'final' },
      },
    }),
  })
  const root = defineWorkflow({
    type: 'root',
    version: '1',
    actors: { part, parts: each(part), started: starts(part), machine: starts(machine) },
    *run({ part, parts, started, machine, all }) {
      yield* all([
        part('child'),
        parts(['item']),
        started({ key: 'p', input: 'started' }),
        machine({ key: 'm' }),
      ])
    },
  })
  const racer = defineWorkflow({
    type: 'racer',
    version: '1',
    actors: { part },
    *run({ part, race, sleep }) {
      yield* race({ part: part('loser'), time: sleep('1m') })
    },
  })
  const runtime = runtimeFor(t, [root, part, machine, racer])
  return { runtime, notes, root: runtime.actor(root, 'r'), part, machine, racer }
}

const errorOf = (output: Promise<unknown>) =>
  output.then(
    () => assert.fail('it has an output'),
    (error: PerdureError) => error,
  )

async function endOf(output: Promise<unknown>) {
  const { code, cause, details: { seq: _, reason: __, ...details } = {} } = await errorOf(output)
  assert.deepEqual([code, cause], ['StepFailed', undefined])
  return details
}

test('a cancellation gives its reason to the clean-up of children, items and started actors, and to output()', async t => {
  const { runtime, notes, root, part, machine } = tree(t)
  await root.start(undefined)
  await root.cancel('sold out')
  assert.deepEqual(await endOf(root.output()), { status: 'stopped', cancelled: 'sold out' })
  assert.match((await errorOf(root.output())).message, /cancelled: sold out/)
  assert.deepEqual(notes, { child: 'sold out', item: 'sold out', started: 'sold out' })
  assert.equal((await runtime.actor(machine, 'm').getSnapshot())?.context.reason, 'sold out')
  assert.equal((await endOf(root.child(part, 'part').output())).cancelled, 'sold out')
})

test('a termination gives its reason to children, which run no code, and to the clean-up of started actors', async t => {
  const { runtime, notes, root, part } = tree(t)
  await root.start(undefined)
  await root.terminate('fraud')
  assert.deepEqual(await endOf(root.output()), { status: 'stopped', terminated: 'fraud' })
  assert.equal((await endOf(root.child(part, 'part').output())).terminated, 'fraud')
  assert.equal((await endOf(runtime.actor(part, 'p').output())).cancelled, 'fraud')
  assert.deepEqual(notes, { started: 'fraud' })
})

for (const [verb, field] of [
  ['cancel', 'cancelled'],
  ['terminate', 'terminated'],
] as const)
  test(`the starter of an actor that is ${field} gets the reason`, async t => {
    const { runtime, root, part } = tree(t)
    await root.start(undefined)
    await runtime.actor(part, 'p').waitFor('#FINISH')
    await runtime.actor(part, 'p')[verb]('by mistake')
    const failed = await errorOf(root.output())
    const { code, message, details } = failed.cause as PerdureError
    assert.deepEqual([code, message, details], ['Terminated', 'by mistake', { [field]: 'by mistake' }])
    assert.equal(failed.details?.[field], undefined, 'the starter has failed')
  })

test('the first reason lasts through a crash, and a workflow that is not cancelled has none', async t => {
  const { runtime, notes, part, racer } = tree(t)
  const [slow, plain, stuck] = [
    runtime.actor(part, 'slow'),
    runtime.actor(part, 'plain'),
    runtime.actor(part, 'stuck'),
  ]
  for (const handle of [slow, stuck]) {
    await handle.start('slow')
    for (const reason of ['first', 'second']) await handle.cancel(reason)
  }
  await runtime.crash()
  await slow.send({ type: 'CLEAN' })
  await stuck.terminate('it takes too long')
  await plain.ask({ type: 'FINISH' }, { start: 'plain', until: 'done' })
  await runtime.actor(racer, 'r').start(undefined)
  await runtime.advance('1m')
  assert.deepEqual(notes, { slow: 'first', plain: undefined, loser: 'stopped by its parent racer/r' })
  assert.deepEqual(await endOf(stuck.output()), {
    status: 'stopped',
    cancelled: 'first',
    terminated: 'it takes too long',
  })
})

test('a cancelEvent has the reason only if its function puts it there', async t => {
  const events = { STOP: z.strictObject({ why: z.string().optional() }) }
  const plain = defineWorkflow({
    type: 'plain',
    events,
    cancelEvent: { type: 'STOP' },
    *run({ receive }) {
      return yield* receive('STOP')
    },
  })
  const asking = defineWorkflow({
    type: 'asking',
    events,
    cancelEvent: why => ({ type: 'STOP', why }),
    *run({ receive }) {
      return yield* receive('STOP')
    },
  })
  const runtime = runtimeFor(t, [plain, asking])
  const outputs = []
  for (const handle of [runtime.actor(plain, 'a'), runtime.actor(asking, 'a')]) {
    await handle.start(undefined)
    await handle.cancel('sold out')
    outputs.push(await handle.output())
  }
  assert.deepEqual(outputs, [{ type: 'STOP' }, { type: 'STOP', why: 'sold out' }])
  assert.throws(
    () => defineMachine({ machine: createMachine({ id: 'm' }), cancelEvent: (() => {}) as never }),
    /cancelEvent: expected an event with a type/,
  )
})
