/** An event for a child goes to that instance only, not to another child that has the same id when the event arrives. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type ActorRefFrom, type AnyActorRef, assign, sendParent, sendTo, setup, stopChild } from 'xstate'
import { limits } from '#actors/limits/limits.ts'
import type { Command } from '#actors/model/command.ts'
import { CURRENT_FORMAT, FIRST_FORMAT } from '#actors/model/formats.ts'
import type { ActorInstance } from '#runtime/core/engine/step/actor-instance.ts'
import { applyCommand } from '#runtime/core/engine/step/apply-command.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { defineMachine } from '#runtime/index.ts'
import { assertNoFailedSteps, assertReplays, engineFixture } from '#test/support/engine-fixture.ts'

const kid = setup({
  types: {
    input: {} as number,
    context: {} as { n: number },
    events: {} as { type: 'TELL'; what: string } | { type: 'INTRODUCE' },
  },
}).createMachine({
  id: 'kid',
  context: ({ input }) => ({ n: input }),
  on: {
    TELL: {
      actions: sendParent(({ context, event }) => ({ type: 'HEARD', by: context.n, what: event.what })),
    },
    INTRODUCE: { actions: sendParent(({ self }) => ({ type: 'ME', me: self })) },
  },
})

type Note = { what: string }

const machine = setup({
  types: {
    context: {} as {
      n: number
      heard: readonly string[]
      spawned?: ActorRefFrom<typeof kid>
      me?: AnyActorRef
    },
    events: {} as
      | { type: 'AGAIN' | 'LEAVE' | 'SPAWN' | 'INTRODUCE' }
      | { type: 'HEARD'; by: number; what: string }
      | { type: 'ME'; me: AnyActorRef }
      | ({ type: 'LATER' | 'BY_ID' | 'SPAWNED' | 'INTRODUCED' } & Note),
  },
  actors: { kid },
}).createMachine({
  id: 'parent',
  context: { n: 0, heard: [] },
  initial: 'raising',
  on: {
    HEARD: {
      actions: assign({ heard: ({ context, event }) => [...context.heard, `${event.by} ${event.what}`] }),
    },
    ME: { actions: assign({ me: ({ event }) => event.me }) },
    SPAWN: {
      actions: [
        stopChild('spawned'),
        assign({
          n: ({ context }) => context.n + 1,
          spawned: ({ context, spawn }) => spawn('kid', { id: 'spawned', input: context.n + 1 }),
        }),
      ],
    },
    SPAWNED: {
      actions: sendTo(
        ({ context }) => context.spawned!,
        ({ event }) => ({ type: 'TELL', what: event.what }),
      ),
    },
    INTRODUCED: {
      actions: sendTo(
        ({ context }) => context.me!,
        ({ event }) => ({ type: 'TELL', what: event.what }),
      ),
    },
    LEAVE: '.away',
  },
  states: {
    raising: {
      entry: assign({ n: ({ context }) => context.n + 1 }),
      invoke: { src: 'kid', id: 'kid', input: ({ context }) => context.n },
      on: {
        AGAIN: { target: 'raising', reenter: true },
        INTRODUCE: { actions: sendTo('kid', { type: 'INTRODUCE' }) },
        BY_ID: { actions: sendTo('kid', ({ event }) => ({ type: 'TELL', what: event.what })) },
        LATER: {
          actions: sendTo('kid', ({ event }) => ({ type: 'TELL', what: event.what }), { delay: 60_000 }),
        },
      },
    },
    away: { on: { AGAIN: 'raising' } },
  },
})

for (const executor of ['compiled', 'reference'] as const)
  test(`a later child with the same id does not get the event, also after a crash: ${executor}`, async () => {
    const parent = defineMachine({ machine, version: '1', executor })
    await using runtime = await engineFixture([parent])
    const p = runtime.actor(parent, 'p')
    const send = async (...events: Parameters<typeof p.send>[0][]) => {
      for (const event of events) await p.send(event)
      await runtime.advance(0)
    }
    const heard = async () => (await p.getSnapshot())!.context.heard
    await p.start(undefined)
    await send({ type: 'INTRODUCE' }, { type: 'LATER', what: 'late' })
    await send({ type: 'INTRODUCED', what: 'still me' })
    await runtime.advance(50_000)
    await runtime.crash()
    await send({ type: 'AGAIN' }, { type: 'LATER', what: 'late' }, { type: 'INTRODUCED', what: 'to whom?' })
    await runtime.advance(10_000)
    assert.deepEqual(await heard(), ['1 still me'])
    await runtime.advance(50_000)
    assert.deepEqual((await heard()).slice(1), ['2 late'])

    await send({ type: 'SPAWN' }, { type: 'SPAWNED', what: 'new' })
    await runtime.crash()
    await send(
      { type: 'SPAWNED', what: 'after a crash' },
      { type: 'SPAWN' },
      { type: 'SPAWNED', what: 'newer' },
    )
    assert.deepEqual((await heard()).slice(2), ['3 new', '3 after a crash', '4 newer'])

    await send({ type: 'LATER', what: 'gone' }, { type: 'LEAVE' }, { type: 'INTRODUCED', what: 'gone' })
    await runtime.advance(60_000)
    assert.equal((await heard()).length, 5)
    assertNoFailedSteps(runtime)
    assertReplays(runtime)
  })

/** Applies commands one at a time, and writes at most `format`. */
class Steps {
  format = FIRST_FORMAT
  readonly #instances = new Map<string, ActorInstance>()
  readonly #bindings = new Bindings([defineMachine({ machine, version: '1' })])
  #position = 0

  take(command: Command): void {
    const deps = {
      now: 5,
      limits,
      bindings: this.#bindings,
      format: this.format,
      sendsMax: 10,
      sendsBytesMax: 9_999,
    }
    const before = this.#instances.get(command.target)
    const applied = applyCommand(before, command, { ...deps, position: ++this.#position })
    if (applied.kind !== 'applied') return
    this.#instances.set(command.target, applied.instance)
    for (const sent of applied.sends) this.take(sent)
  }

  send(type: string, what = ''): void {
    const event = { type, what }
    this.take({ kind: 'message', commandId: `${this.#position}`, target: 'parent/p', at: 5, event })
  }

  get heard(): readonly string[] {
    const { binding, state } = this.#instances.get('parent/p')!
    return (binding.logic.snapshot(state).context as { heard: readonly string[] }).heard
  }
}

test('a child reference stored in the first format still addresses any child with its id', () => {
  const steps = new Steps()
  steps.take({ kind: 'start', commandId: 's', target: 'parent/p', input: undefined })
  steps.send('INTRODUCE')
  steps.send('SPAWN')
  steps.format = CURRENT_FORMAT
  steps.send('AGAIN')
  steps.send('INTRODUCED', 'by an old reference')
  steps.send('SPAWNED', 'by an old reference')
  assert.deepEqual(steps.heard, ['3 by an old reference', '2 by an old reference'])
  steps.send('INTRODUCE')
  steps.send('AGAIN')
  steps.send('INTRODUCED', 'by a new one')
  assert.equal(steps.heard.length, 2)
})
