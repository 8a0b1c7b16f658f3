/** `ref.send()` in the code of a machine delivers its event, or says that it has not. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { type AnyActorRef, assign, setup, spawnChild, stopChild } from 'xstate'
import { behavior } from '#actors/model/definition.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import { defineMachine, defineWorkflow, ref } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import type { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays } from '#test/support/engine-fixture.ts'
import { outside, senderWith, WAYS } from '#test/support/sending-actions.ts'

async function runtimeWith(...actors: Parameters<typeof createTestRuntime>[0]['actors']) {
  const errors: string[] = []
  const hear = (fields: { error?: { message: string } }, message: string) =>
    void errors.push(fields.error?.message ?? message)
  return { errors, runtime: await createTestRuntime({ actors, logger: { warn: hear, error: hear } }) }
}

for (const executor of [undefined, 'reference'] as const)
  suite(`${executor ?? 'compiled'} executor`, () => {
    const sender = senderWith(executor)

    test('every way delivers once, and a replay sends nothing', async () => {
      const { runtime, errors } = await runtimeWith(sender)
      await using _ = runtime
      const handle = runtime.actor(sender, 'a')
      await handle.start(undefined)
      for (const type of WAYS) {
        await handle.send({ type, to: ref('sender', 'a') })
        outside.emit('ring')
        await handle.waitFor(({ context }) => context.heard.includes(type))
        await runtime.crash()
      }
      assertReplays(runtime as VirtualTimeRuntime)
      await runtime.advance('1m')
      assert.deepEqual((await handle.getSnapshot())!.context.heard, WAYS)
      assert.deepEqual(errors, [])
    })

    test('an event does not overtake the start of its child', async () => {
      const { runtime } = await runtimeWith(sender)
      await using _ = runtime
      const handle = runtime.actor(sender, 'a')
      await handle.start(undefined)
      await handle.send({ type: 'MANY', count: 200 })
      const { context } = await handle.waitFor(({ context }) => context.heard.length === 200)
      assert.deepEqual(
        context.heard,
        Array.from({ length: 200 }, (_, index) => `${index}`),
      )
    })

    test('the replay of an entry from before its format sends nothing', () => {
      const { logic } = sender[behavior]
      const formats = {
        format: PAST_FORMAT_OF.sendsOfActions - 1,
        adoptsChange: () => true,
      }
      const context = { self: 'sender/a', parent: undefined, seq: 1, at: 0, seed: 1, formats }
      const { state } = logic.initial(undefined, context)
      const step = (type: string) => logic.step(state, { type: 'event', event: { type } }, context)
      assert.throws(() => step('enqueuing'), /is a reference: use sendTo/)
      const { effects } = step('spawned')
      assert.deepEqual(
        effects.map(({ type }) => type),
        ['spawn'],
      )
    })
  })

const sender = senderWith()

test('a crash right after the reply loses no event', async () => {
  const { runtime } = await runtimeWith(sender)
  await using _ = runtime
  for (const key of ['a', 'b']) await runtime.actor(sender, key).start(undefined)
  const { engine } = runtime as VirtualTimeRuntime
  const command = { commandId: 'c', target: 'sender/a', event: { type: 'OTHERS', keys: ['b'] } }
  await engine.service.submit({ kind: 'message', ...command })
  await runtime.crash()
  await runtime.advance('1s')
  assert.deepEqual((await runtime.actor(sender, 'b').getSnapshot())!.context.heard, ['other'])
})

test('an event for an actor that does not exist is a dead letter', async () => {
  const { runtime } = await runtimeWith(sender)
  await using _ = runtime
  await runtime.actor(sender, 'a').send({ type: 'OTHERS', keys: ['nobody'] }, { start: {} })
  await runtime.advance('1s')
  const letters = []
  for await (const { address, event } of runtime.deadLetters.list()) letters.push([address, event])
  assert.deepEqual(letters, [['sender/nobody', 'HEARD']])
})

test('an event that cannot be sent is logged, and the action goes on', async () => {
  let later = () => {}
  const machine = setup({
    types: { context: {} as { old: AnyActorRef; count: number } },
    actors: { item: setup({}).createMachine({}) },
  }).createMachine({
    id: 'careless',
    context: ({ spawn }) => ({ old: spawn('item', { id: 'item' }), count: 0 }),
    on: {
      COUNT: { actions: assign({ count: ({ context }) => context.count + 1 }) },
      GO: {
        actions: [
          stopChild('item'),
          spawnChild('item', { id: 'item' }),
          ({ context, self }) => {
            self.send({ type: 'xstate.stop' })
            self.send({ type: 'COUNT', unstorable: () => {} })
            context.old.send({ type: 'BYE' })
            self.send({ type: 'COUNT' })
            later = () => self.send({ type: 'COUNT' })
          },
        ],
      },
    },
  })
  const careless = defineMachine({ machine, version: '1' })
  const replayed = defineWorkflow({
    type: 'replayed',
    *run({ sleep }) {
      later()
      yield* sleep(1)
    },
  })
  const { runtime, errors } = await runtimeWith(careless, replayed)
  const handle = runtime.actor(careless, 'a')
  await handle.send({ type: 'GO' }, { start: {} })
  await runtime.advance('1s')
  await runtime.actor(replayed, 'w').start(undefined)
  await runtime.advance('1s')
  assert.equal((await handle.getSnapshot())!.context.count, 1)
  await runtime.stop()
  later()
  const expected = [/reserved/, /function/, /'BYE' was not delivered/, /is a reference/, /runtime has ended/]
  assert.equal(errors.length, expected.length, errors.join('\n'))
  for (const [index, pattern] of expected.entries()) assert.match(errors[index]!, pattern)
})
