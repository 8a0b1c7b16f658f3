/** Dead letters are redriven or dropped through the engine's loop, once, with their original command. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { assign, sendTo, setup } from 'xstate'
import { DeadLetterNotFoundError, NotStartedError, StepFailedError } from '#actors/errors/errors.ts'
import type { DeadLetterOperation } from '#actors/model/command.ts'
import { asks, defineMachine, ref } from '#runtime/index.ts'
import type { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import {
  assertReplays,
  crashFor,
  deadLetters,
  engineFixture,
  entriesAt,
} from '#test/support/engine-fixture.ts'

/** Simulates a bug: `work` throws until this is set, as if a fix had been deployed. */
let fixed = false
const work = () => {
  if (!fixed) throw new Error('boom')
}

const machine = setup({
  types: {
    context: {} as { n: number },
    events: {} as { type: 'GO' },
  },
}).createMachine({
  context: { n: 0 },
  on: {
    GO: {
      actions: assign({
        n: ({ context }) => {
          work()
          return context.n + 1
        },
      }),
    },
  },
})
const fragile = defineMachine({ type: 'fragile', machine, unhandled: 'ignore' })

const late = defineMachine({
  type: 'late',
  machine: setup({ types: { context: {} as { n: number }, input: {} as number } }).createMachine({
    context: ({ input }) => {
      work()
      return { n: input }
    },
    on: { ADD: { actions: assign({ n: ({ context }) => context.n + 1 }) } },
  }),
  create: () => 40,
  selectors: { n: state => state.context.n },
})

const sender = defineMachine({
  type: 'sender',
  machine: setup({}).createMachine({
    on: { TELL: { actions: sendTo(() => ref('late', 'told'), { type: 'ADD' }) } },
  }),
})

/** Waits for an ask, and continues without it if it fails. */
const dependent = defineMachine({
  type: 'dependent',
  machine: setup({
    actors: {
      question: asks<{ type: 'ADD' }, number>('late', 'n'),
    },
  }).createMachine({
    initial: 'idle',
    states: {
      idle: { on: { ASK: 'asking' } },
      asking: {
        invoke: {
          src: 'question',
          input: { key: 'k', event: { type: 'ADD' } },
          onDone: 'content',
          onError: 'resigned',
        },
      },
      content: {},
      resigned: {},
    },
  }),
})

async function fixture() {
  fixed = false
  return engineFixture([fragile, late, sender, dependent])
}

const GO = { kind: 'message', commandId: 'go', target: 'fragile/a', event: { type: 'GO' } } as const
const START = { kind: 'start', commandId: 'start', target: 'late/x', input: 7 } as const

/** A failed command is kept only if no sender waits for the error. */
async function fail(rt: VirtualTimeRuntime, command: typeof GO | typeof START) {
  await assert.rejects(rt.engine.service.submit(command), StepFailedError)
  assert.deepEqual(deadLetters(rt), [])
  rt.engine.shard.host.submit(command)
  await rt.advance(0)
}

const settle = (rt: VirtualTimeRuntime, order: DeadLetterOperation) =>
  rt.engine.service.resolveDeadLetter(order)
const only = (rt: VirtualTimeRuntime) => {
  const letters = deadLetters(rt)
  assert.equal(letters.length, 1)
  return letters[0]!.id
}

suite('a redriven dead letter', () => {
  test('is stepped again and removed: a second redrive does not find it', async () => {
    await using rt = await fixture()
    const one = rt.actor(fragile, 'a')
    await one.start(undefined)
    await fail(rt, GO)
    const letter = only(rt)
    fixed = true
    const receipt = await settle(rt, { type: 'redrive', letter })
    assert.equal(receipt.handled, true)
    assert.equal((await one.getSnapshot())?.context.n, 1)
    assert.deepEqual(deadLetters(rt), [])
    await assert.rejects(settle(rt, { type: 'redrive', letter }), DeadLetterNotFoundError)
    await assert.rejects(settle(rt, { type: 'drop', letter }), DeadLetterNotFoundError)
    // Repeating the original command id now reports the successful redrive.
    assert.equal((await one.send({ type: 'GO' }, { id: 'go' })).duplicate, true)
    assert.equal((await one.getSnapshot())?.context.n, 1)
    assert.deepEqual(
      entriesAt(rt, 'fragile/a').map(({ command, outcome }) => [command.redriven, outcome]),
      [
        [undefined, 'applied'],
        [undefined, 'failed'],
        [undefined, 'failed'],
        [letter, 'applied'],
      ],
    )
    assertReplays(rt)
    await crashFor(rt, 10)
    assert.deepEqual(deadLetters(rt), [])
    assert.equal((await one.getSnapshot())?.context.n, 1)
  })

  test('that fails again becomes a new letter, which refers to the old one', async () => {
    await using rt = await fixture()
    const one = rt.actor(fragile, 'a')
    await one.start(undefined)
    await fail(rt, GO)
    const first = only(rt)
    await assert.rejects(settle(rt, { type: 'redrive', letter: first }), StepFailedError)
    const second = only(rt)
    assert.notEqual(second, first)
    assert.equal(deadLetters(rt)[0]?.command.redriven, first)
    fixed = true
    await settle(rt, { type: 'redrive', letter: second })
    assert.equal((await one.getSnapshot())?.context.n, 1)
    assertReplays(rt)
  })

  test('is applied only once when redriven twice concurrently', async () => {
    await using rt = await fixture()
    const one = rt.actor(fragile, 'a')
    await one.start(undefined)
    await fail(rt, GO)
    const letter = only(rt)
    fixed = true
    const both = await Promise.allSettled([1, 2].map(() => settle(rt, { type: 'redrive', letter })))
    assert.deepEqual(both.map(one => one.status).sort(), ['fulfilled', 'rejected'])
    assert.equal((await one.getSnapshot())?.context.n, 1)
  })

  test('of a timer fires the timer, however late', async () => {
    await using rt = await fixture()
    const one = rt.actor(fragile, 'a')
    await one.start(undefined)
    await rt.engine.service.submit({ ...GO, delayMs: 1_000 })
    await rt.advance(1_000)
    assert.equal(deadLetters(rt)[0]?.command.kind, 'timer')
    await rt.advance(5_000)
    fixed = true
    await settle(rt, { type: 'redrive', letter: only(rt) })
    assert.equal((await one.getSnapshot())?.context.n, 1)
    assertReplays(rt)
  })

  test('that its actor no longer waits for stays, and its retry fails', async () => {
    await using rt = await fixture()
    const one = rt.actor(fragile, 'a')
    await one.start(undefined)
    await rt.engine.service.submit({ ...GO, delayMs: 1_000 })
    await rt.advance(1_000)
    const letter = only(rt)
    await one.terminate('enough')
    fixed = true
    await assert.rejects(settle(rt, { type: 'redrive', letter }), {
      code: 'NotHandled',
      message: /drop the dead letter/,
    })
    assert.equal(only(rt), letter)
    assertReplays(rt)
  })
})

test('redriving an ask fails once the asking actor has stopped waiting', async () => {
  await using rt = await fixture()
  const one = rt.actor(dependent, 'd')
  await one.start(undefined)
  await one.send({ type: 'ASK' })
  await rt.advance(0)
  assert.equal((await one.getSnapshot())?.value, 'resigned')
  const letter = only(rt)
  fixed = true
  await assert.rejects(settle(rt, { type: 'redrive', letter }), {
    code: 'NotHandled',
    message: /drop the dead letter/,
  })
  await rt.advance(0)
  assert.equal(only(rt), letter)
  assert.deepEqual(
    rt.engine.shard.journal.list({ limit: 10 }).map(({ address }) => address),
    ['dependent/d'],
  )
  assertReplays(rt)
})

suite('the dead letter of an actor whose creation failed', () => {
  test('creates the actor when it is redriven', async () => {
    await using rt = await fixture()
    await fail(rt, START)
    const letter = only(rt)
    await assert.rejects(settle(rt, { type: 'redrive', letter }), StepFailedError)
    fixed = true
    await settle(rt, { type: 'redrive', letter: only(rt) })
    assert.equal((await rt.actor(late, 'x').getSnapshot())?.context.n, 7)
    assert.deepEqual(deadLetters(rt), [])
    assertReplays(rt)
  })

  test('holds the message that would have created it, which a redrive then applies', async () => {
    await using rt = await fixture()
    await rt.actor(sender, 's').start(undefined)
    await rt.actor(sender, 's').send({ type: 'TELL' })
    await rt.advance(0)
    assert.deepEqual(
      deadLetters(rt).map(({ command }) => command.kind),
      ['message'],
    )
    fixed = true
    await settle(rt, { type: 'redrive', letter: only(rt) })
    assert.equal((await rt.actor(late, 'told').getSnapshot())?.context.n, 41)
    assertReplays(rt)
  })

  test('can be dropped', async () => {
    await using rt = await fixture()
    await fail(rt, START)
    await settle(rt, { type: 'drop', letter: only(rt), reason: 'a typo' })
    await crashFor(rt, 10)
    assert.deepEqual(deadLetters(rt), [])
    const settled = [...rt.engine.shard.journal.commits(0)].flatMap(one => one.resolvedLetters)
    assert.deepEqual(
      settled.map(({ how, reason }) => [how, reason]),
      [['dropped', 'a typo']],
    )
    assert.equal(await rt.actor(late, 'x').getSnapshot(), undefined)
  })
})

test('a dead letter stays when its redrive is refused', async () => {
  await using rt = await fixture()
  const { journal } = rt.engine.shard
  const command = {
    kind: 'message',
    commandId: 'm',
    target: 'fragile/nobody',
    event: { type: 'GO' },
  } as const
  await journal.append({
    first: journal.position + 1,
    at: 0,
    entries: [],
    records: [],
    pending: [],
    published: [],
    letters: [{ position: 0, at: 0, command, error: { name: 'E', message: 'm' } }],
    resolvedLetters: [],
  })
  const letter = only(rt)
  await assert.rejects(settle(rt, { type: 'redrive', letter }), NotStartedError)
  assert.equal(only(rt), letter)
  // An order addressed to another actor cannot drop it either.
  const order = { type: 'drop', letter } as const
  const settled = new Promise(respond => {
    rt.engine.shard.inbox.offer({
      command: { kind: 'operator', commandId: 'o', target: 'fragile/b', order },
      bytes: 1,
      respond,
    })
  })
  const answer = (await settled) as { ok: boolean; error: Error }
  assert.ok(!answer.ok && answer.error instanceof DeadLetterNotFoundError)
  assert.equal(only(rt), letter)
})
