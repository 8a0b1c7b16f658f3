/** A client cancels a machine that has no `cancelEvent`. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { createMachine, fromPromise } from 'xstate'
import { limits } from '#actors/limits/limits.ts'
import type { Command } from '#actors/model/command.ts'
import type { ActorInstance } from '#runtime/core/engine/step/actor-instance.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { replay } from '#runtime/core/engine/step/history/history.ts'
import type { Applied } from '#runtime/core/engine/step/step-result.ts'
import { defineMachine, defineStore, defineWorkflow, starts } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'

const order = defineMachine({
  version: '1',
  machine: createMachine({
    id: 'order',
    initial: 'paid',
    states: { paid: { on: { CANCEL: 'refunded' } }, refunded: { type: 'final' } },
  }),
})
const cart = defineStore({ type: 'cart', version: '1', store: { context: {}, on: {} } })
const checkout = defineWorkflow({
  type: 'checkout',
  version: '1',
  actors: { place: starts(order) },
  *run({ place, key }) {
    yield* place({ key, input: undefined })
  },
})

const REFUSED = { code: 'NotHandled', message: /no 'cancelEvent'.*use 'terminate'/ }

function runtimeFor(t: TestContext): VirtualTimeRuntime {
  const runtime = new VirtualTimeRuntime({ actors: [order, cart, checkout] })
  t.after(() => runtime.stop())
  return runtime
}

test('the cancellation is refused, also in a quarantine, and the machine can still clean up', async t => {
  const handle = runtimeFor(t).actor(order, 'o-1')
  await handle.start()
  await assert.rejects(handle.cancel('the customer asked'), REFUSED)
  await handle.quarantine('a check')
  await assert.rejects(handle.cancel('the customer asked'), REFUSED)
  await handle.release()
  assert.equal((await handle.ask({ type: 'CANCEL' })).snapshot.value, 'refunded')
  assert.equal((await handle.cancel('too late')).handled, false)
})

test('the actor that has started the machine still cancels it, and a store still ends', async t => {
  const runtime = runtimeFor(t)
  for (const handle of [runtime.actor(checkout, 'k'), runtime.actor(cart, 'k')]) {
    await handle.start()
    await runtime.advance(0)
    await handle.cancel('the customer asked')
  }
  await runtime.advance(0)
  assert.equal((await runtime.actor(order, 'k').getSnapshot())?.status, 'stopped')
  assert.equal((await runtime.actor(cart, 'k').getSnapshot())?.status, 'stopped')
})

test('the replay of a cancellation that 1.7 has accepted ends the machine', () => {
  const bindings = new Bindings([order])
  const target = 'order/o-1'
  const replayed = (before: ActorInstance | undefined, seq: number, command: Command) => {
    const entry = {
      address: target,
      seq,
      position: seq,
      at: 0,
      command,
      outcome: 'applied',
      format: 12,
      edition: 2,
    } as const
    const result = replay(before, entry, bindings, limits)
    assert.equal(result.kind, 'applied')
    return (result as Applied).instance
  }
  const started = replayed(undefined, 1, { kind: 'start', commandId: 's', target, input: undefined })
  const cancel = { type: 'cancel', reason: 'the customer asked' } as const
  const ended = replayed(started, 2, { kind: 'operator', commandId: 'c', target, order: cancel })
  assert.equal(ended.record.status, 'stopped')
})

test('a machine that has failed refuses too, instead of holding the cancellation for its retry', async () => {
  const invoke = { src: fromPromise(() => Promise.reject(new Error('declined'))) }
  const failing = defineMachine({ version: '1', machine: createMachine({ id: 'failing', invoke }) })
  await using runtime = await engineFixture([failing])
  const handle = runtime.actor(failing, 'f')
  await handle.start()
  await runtime.advance(0)
  assert.equal((await handle.getSnapshot())?.status, 'error')
  await assert.rejects(handle.cancel('the customer asked'), REFUSED)
})
