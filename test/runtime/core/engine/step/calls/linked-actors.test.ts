import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { assign, setup } from 'xstate'
import { limits } from '#actors/limits/limits.ts'
import { behavior } from '#actors/model/definition.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import { applyCommand } from '#runtime/core/engine/step/apply-command.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { activity, defineMachine, defineWorkflow, each, type Start, starts } from '#runtime/index.ts'
import { assertNoFailedSteps, assertReplays, crashFor, engineFixture } from '#test/support/engine-fixture.ts'

const DAY = 86_400_000
const undo = activity(async ({ input }: { input: string }) => `${input} undone`)

/** Waits for GO, and runs a compensation if it fails or is cancelled. */
const shipment = defineWorkflow({
  type: 'shipment',
  version: '7',
  actors: { undo },
  types: { events: {} as { type: 'GO' } | { type: 'BREAK' } },
  *run({ undo, receive, key, sleep }, { to }: { to: string }) {
    let isShipped = false
    try {
      if ((yield* receive(['GO', 'BREAK'])).type === 'BREAK')
        throw Object.assign(new Error('lorry broke'), { name: 'Broken', code: 'lorry' })
      isShipped = true
      return `${key} to ${to}`
    } finally {
      if (!isShipped) {
        yield* sleep(60_000)
        yield* undo(key)
      }
    }
  },
})

type Cancel = NonNullable<Start<unknown>['cancel']>

const order = defineWorkflow({
  type: 'order',
  version: '1',
  actors: { ship: starts(shipment) },
  types: { events: {} as { type: 'STOP' }, context: {} as { failure?: string } },
  *run({ ship, race, receive, context, key }, cancel: Cancel) {
    try {
      const { first } = yield* race({
        shipped: ship({ key: `${key}-s`, input: { to: 'Ulm' }, cancel }),
        stopped: receive('STOP'),
      })
      return first
    } catch (error) {
      const { name, code, message } = error as Error & { code?: string }
      context.failure = `${name} ${code}: ${message}`
      return 'failed'
    }
  },
})

async function fixture(cancel: Cancel = 'wait') {
  const runtime = await engineFixture([order, shipment, machineOrder, box])
  const parent = runtime.actor(order, 'o')
  await parent.start(cancel)
  await runtime.advance(0)
  return { runtime, parent, child: runtime.actor(shipment, 'o-s') }
}

const box = defineMachine({
  version: '1',
  cancelEvent: { type: 'CLOSE' },
  machine: setup({
    types: {
      input: {} as { size: number },
      context: {} as { size: number },
      events: {} as { type: 'CLOSE' },
    },
  }).createMachine({
    id: 'box',
    context: ({ input }) => input,
    initial: 'open',
    states: {
      open: { on: { CLOSE: 'closing' }, after: { [DAY]: 'closed' } },
      closing: { after: { 1000: 'closed' } },
      closed: { type: 'final' },
    },
    output: ({ context }) => context.size * 2,
  }),
})

const machineOrder = defineMachine({
  version: '1',
  machine: setup({
    types: { context: {} as { sizes: unknown; error?: string }, events: {} as { type: 'LEAVE' } },
    actors: { boxes: each(starts(box), { concurrency: 2 }), ship: starts(shipment) },
  }).createMachine({
    id: 'machineOrder',
    context: { sizes: undefined },
    initial: 'packing',
    states: {
      packing: {
        on: { LEAVE: 'gone' },
        invoke: {
          src: 'boxes',
          input: [1, 2, 3].map(size => ({ key: `b${size}`, input: { size } })),
          onDone: { target: 'shipping', actions: assign({ sizes: ({ event }) => event.output }) },
        },
      },
      shipping: {
        invoke: {
          src: 'ship',
          input: { key: 'm-s', input: { to: 'Rom' } },
          onDone: 'gone',
          onError: {
            target: 'gone',
            actions: assign({ error: ({ event }) => (event.error as Error).message }),
          },
        },
      },
      gone: {},
    },
  }),
})

suite('an actor that another starts', () => {
  test('has its own key, version and history, and returns its output across crashes', async () => {
    const { runtime, parent, child } = await fixture()
    await crashFor(runtime, 1_000)
    assert.equal((await child.getSnapshot())?.version, '7')
    assert.equal((await parent.getSnapshot())?.status, 'active')
    assert.equal((await child.getSnapshot())?.value, 'receive')
    await child.send({ type: 'GO' })
    await crashFor(runtime, 1_000)
    assert.equal(await parent.output(), 'shipped')
    assert.equal(await child.output(), 'o-s to Ulm')
    assertReplays(runtime)
    await runtime.stop()
  })

  test('throws its error in the waiting workflow, which can catch it', async () => {
    const { runtime, parent, child } = await fixture()
    await child.send({ type: 'BREAK' })
    await runtime.advance(60_000)
    assert.equal(await parent.output(), 'failed')
    assert.equal((await parent.getSnapshot())?.context.failure, 'Broken lorry: lorry broke')
    await runtime.stop()
  })

  test("names 'reopen' if an actor that has ended has its key", async () => {
    const { runtime } = await fixture()
    const ended = runtime.actor(shipment, 'other-s')
    await ended.start({ to: 'Bonn' })
    await ended.terminate('no lorries')
    const other = runtime.actor(order, 'other')
    await other.start('wait')
    await runtime.advance(0)
    assert.match((await other.getSnapshot())?.context.failure ?? '', /AlreadyExists: .*reopen: 'failed'/)
    await runtime.stop()
  })

  test('fails the invocation if its key is taken or it is terminated', async () => {
    const { runtime, parent, child } = await fixture()
    const other = runtime.actor(order, 'other')
    await runtime.actor(shipment, 'other-s').start({ to: 'Bonn' })
    await other.start('wait')
    await runtime.advance(0)
    assert.match(
      (await other.getSnapshot())?.context.failure ?? '',
      /AlreadyExists: shipment\/other-s already exists.*for each actor$/,
    )
    assert.equal((await runtime.actor(shipment, 'other-s').getSnapshot())?.status, 'active')
    await child.terminate('no lorries')
    await runtime.advance(0)
    assert.match((await parent.getSnapshot())?.context.failure ?? '', /Terminated: no lorries/)
    assertNoFailedSteps(runtime)
    await runtime.stop()
  })

  for (const [cancel, atOnce, later] of [
    ['wait', 'active', 'stopped'],
    ['request', 'done', 'stopped'],
    ['abandon', 'done', 'active'],
  ] as const)
    test(`is cancelled and cleans up, or keeps running, according to cancel: '${cancel}'`, async () => {
      const { runtime, parent, child } = await fixture(cancel)
      await crashFor(runtime, 0)
      await parent.send({ type: 'STOP' })
      await runtime.advance(0)
      assert.equal((await parent.getSnapshot())?.status, atOnce)
      await crashFor(runtime, 0)
      await runtime.advance(60_000)
      assert.equal((await child.getSnapshot())?.status, later)
      assert.equal(await parent.output(), 'stopped')
      assert.equal(runtime.calls('undo').length, later === 'stopped' ? 1 : 0)
      assertReplays(runtime)
      await runtime.stop()
    })

  test('is cancelled when the actor that started it is terminated', async () => {
    const { runtime, parent, child } = await fixture()
    await parent.terminate('closed')
    await runtime.advance(60_000)
    assert.equal((await child.getSnapshot())?.status, 'stopped')
    assert.equal(runtime.calls('undo').length, 1)
    await runtime.stop()
  })

  test('can be invoked by machines, also through each(), and is cancelled by cancelEvent', async () => {
    const { runtime } = await fixture()
    const machine = runtime.actor(machineOrder, 'm')
    await machine.start(undefined)
    await runtime.advance(DAY)
    assert.equal((await runtime.actor(box, 'b3').getSnapshot())?.value, 'open')
    await runtime.advance(DAY)
    const sizes = [2, 4, 6].map(value => ({ status: 'fulfilled', value }))
    assert.deepEqual((await machine.getSnapshot())?.context.sizes, sizes)
    await runtime.actor(shipment, 'm-s').send({ type: 'BREAK' })
    await runtime.advance(60_000)
    assert.match((await machine.getSnapshot())?.context.error ?? '', /lorry broke/)
    await runtime.stop()

    const again = await fixture()
    const left = again.runtime.actor(machineOrder, 'm')
    await left.start(undefined)
    await again.runtime.advance(0)
    await left.send({ type: 'LEAVE' })
    await again.runtime.advance(0)
    const boxes = await Promise.all(
      ['b1', 'b2', 'b3'].map(key => again.runtime.actor(box, key).getSnapshot()),
    )
    assert.deepEqual(
      boxes.map(one => one?.value),
      ['closing', 'closing', undefined],
    )
    assertReplays(again.runtime)
    await again.runtime.stop()
  })

  test('that an entry of an older format has put off is started by a later step', () => {
    const bindings = new Bindings([order, shipment])
    const deps = { now: 0, limits, bindings, sendsMax: 10, sendsBytesMax: 100_000 }
    const start = { kind: 'start', commandId: 'c', target: 'order/o', input: 'wait' } as const
    const born = applyCommand(undefined, start, { ...deps, position: 1, format: 2 })
    assert.ok(born.kind === 'applied')
    assert.deepEqual(born.sends, [])
    const [task] = itemsOf(born.instance.record.invocations)[0]!.tasks
    assert.equal(task!.state, 'waiting')
    const token = { actor: 'order/o', incarnation: 1, id: 'ship', epoch: 1, task: 0, attempt: 1 }
    const due = {
      kind: 'operator',
      commandId: 'd',
      target: 'order/o',
      sender: 'order/o',
      order: { type: 'attempt', token },
    } as const
    const later = applyCommand(born.instance, due, { ...deps, position: 2, now: task!.dueAt!, format: 3 })
    assert.ok(later.kind === 'applied')
    assert.deepEqual(
      later.sends.map(one => [one.kind, one.target]),
      [['start', 'shipment/o-s']],
    )
    assert.equal(order[behavior].kind, 'workflow')
  })
})
