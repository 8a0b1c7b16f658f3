import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine, sendParent, setup } from 'xstate'
import { z } from 'zod'
import {
  asks,
  createRuntime,
  defineMachine,
  defineStore,
  defineWorkflow,
  NonRetryableError,
  ref,
  sends,
  sleep,
  step,
  undo,
} from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, deadLetters, listeningLogger, sendUnawaited } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { creditOf, wallet, withWallets } from '#test/support/wallets.ts'

/** Sends events to the actors of that type by `sends`, or else by `sendTo`. */
const senderTo = (type: string, isStep = true) =>
  defineWorkflow({
    type: `${isStep ? 'sends' : 'sendTo'}-${type}`,
    version: '1',
    reopen: 'ended',
    actors: { tell: sends(type) },
    *run({ tell, sendTo, key }, types: string[]) {
      for (const event of types.map(name => ({ type: name })))
        if (isStep) yield* tell({ key, event })
        else sendTo(ref(type, key), event)
    },
  })

const create = () => undefined
const brief = { type: 'to', create, *run() {} }
const store = { type: 'to', create, store: { context: {}, on: {} } }
const machine = createMachine({
  initial: 'free',
  states: { free: { on: { NEWS: undefined } }, held: { on: { RELEASE: 'free', 'pay.*': 'free' } } },
})
const TYPES = ['NEWS', 'RELEASE', 'pay.card', 'payment']

for (const [name, receiver, lost] of [
  ['an ended workflow', defineWorkflow(brief), TYPES],
  ["an ended workflow with 'ignore'", defineWorkflow({ ...brief, unhandled: 'ignore' }), TYPES],
  ["an ended workflow with 'record'", defineWorkflow({ ...brief, unhandled: 'record' }), []],
  ['a store without handlers', defineStore(store), TYPES],
  ["a store with 'ignore'", defineStore({ ...store, unhandled: 'ignore' }), []],
  ["a store with 'record'", defineStore({ ...store, unhandled: 'record' }), []],
  ['a compiled machine', defineMachine({ type: 'to', create, machine }), TYPES.slice(1)],
  [
    'an interpreted machine',
    defineMachine({ type: 'to', create, machine, executor: 'reference' }),
    TYPES.slice(1),
  ],
] as const)
  for (const isStep of [false, true])
    test(`${name} makes dead letters for ${isStep ? 'sends' : 'sendTo'}: ${lost.join(', ') || 'none'}`, async t => {
      const sender = senderTo('to', isStep)
      const { rt } = withWallets(t, [receiver, sender])
      await rt.actor(sender, 'a').start(TYPES)
      await rt.advance('1m')
      const events = deadLetters(rt).map(({ command }) => Object(command).event.type)
      assert.deepEqual(events.sort(), [...lost].sort())
      assertReplays(rt)
    })

for (const [unhandled, answer] of [
  [undefined, 'NotHandled'],
  ['record', 1],
] as const)
  test(`an ask to an ended machine with unhandled: ${unhandled} gives ${answer}`, async () => {
    const ended = defineMachine({
      type: 'ended',
      create,
      ...(unhandled && { unhandled }),
      selectors: { one: () => 1 },
      machine: createMachine({ initial: 'over', states: { over: { type: 'final' } } }),
    })
    const reader = defineWorkflow({
      type: 'reader',
      actors: { peek: asks('ended', 'one') },
      *run({ peek }) {
        try {
          return yield* peek({ key: 'k', event: { type: 'PEEK' } })
        } catch (error) {
          return Object(error).code
        }
      },
    })
    await using rt = new VirtualTimeRuntime({ actors: [ended, reader] })
    await rt.actor(reader, 'k').start()
    await rt.advance(0)
    assert.deepEqual([await rt.actor(reader, 'k').output(), deadLetters(rt)], [answer, []])
  })

for (const [isStep, names] of [
  [false, Array(5).fill('UnexpectedEvent')],
  [true, Array(5).fill('PerdureError')],
] as const)
  test(`the letters of ${isStep ? 'sends' : 'sendTo'} are all kept if the receiver has ended`, async t => {
    const sender = senderTo('to', isStep)
    const { rt } = withWallets(t, [defineWorkflow(brief), sender], { unexpectedLettersMax: 4 })
    await rt.actor(sender, 'a').start(Array(5).fill('BEAT'))
    await rt.advance('1m')
    const errors = deadLetters(rt).map(({ error }) => error)
    assert.deepEqual(
      errors.map(({ name }) => name),
      names,
    )
    assert.match(errors[0]!.message, /to\/a has ended.*set unhandled: 'record'/)
  })

test('clients and children make no noise, and a stored event warns', async t => {
  const child = createMachine({ entry: ['HELLO', 'OVER', 'BYE'].map(type => sendParent({ type })) })
  const parent = defineMachine({
    type: 'parent',
    machine: setup({ actors: { child } }).createMachine({
      initial: 'a',
      states: { a: { invoke: { src: 'child' }, on: { OVER: 'b' } }, b: { type: 'final' } },
    }),
  })
  const { rt, logged } = withWallets(t, [parent])
  await rt.actor(parent, 'k').start(undefined)
  await rt.advance(0)
  await rt.actor(wallet, 'k').send({ type: 'TIP' } as never)
  await rt.advance('1m')
  assert.deepEqual(logged, [])
  for (const key of ['a', 'b']) void sendUnawaited(rt.engine, `wallet/${key}`, { type: 'TIP' })
  await rt.advance('1m')
  assert.deepEqual([logged.length, deadLetters(rt)], [1, []])
})

test('the letter of an unknown type is applied after the deploy of its code', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const senders = [senderTo('to', false)]
  const options = { path, logger: listeningLogger() }
  const old = defineStore({ ...store, version: '1', store: { context: { tips: 0 }, on: {} } })
  let id = ''
  {
    await using runtime = await createRuntime({ ...options, actors: [old, ...senders] })
    for (const sender of senders) await runtime.actor(sender, 'k').start(['TIP'])
    for await (const letter of runtime.deadLetters.list()) id = letter.id
    await assert.rejects(runtime.deadLetters.retry(id), /to\/k has no code for 'TIP'/)
  }
  const fixed = defineStore({
    ...store,
    version: '1',
    store: { context: { tips: 0 }, on: { TIP: ({ tips }) => ({ tips: tips + 1 }) } },
  })
  await using runtime = await createRuntime({ ...options, actors: [fixed, ...senders] })
  await runtime.deadLetters.retry(id)
  assert.equal((await runtime.actor(fixed, 'k').getSnapshot())?.context.tips, 1)
})

test('retention spares the actors with undelivered messages, however many, and only as long as they have them', async t => {
  const escrow = defineWorkflow({
    type: 'escrow',
    retainMs: '10m',
    *run({ key }) {
      if (key === 'compensated') yield* undo(() => sleep(1))
      yield* sleep('1s')
      if (key === 'failed' || key === 'compensated') throw new Error('no')
    },
  })
  const pay = senderTo('escrow')
  const { rt } = withWallets(t, [escrow, pay], { retentionShareMax: 2 })
  const keys = ['a', 'b', 'c', 'd', 'compensated', 'failed']
  for (const key of [...keys, 'unpaid']) await rt.actor(escrow, key).start()
  await rt.advance('8m')
  for (const key of keys) await rt.actor(pay, key).start(['CREDIT'])
  await rt.advance('1h')
  assert.deepEqual([await rt.count(escrow), deadLetters(rt).length], [6, 5])
  for (const { id } of deadLetters(rt)) await rt.deadLetters.drop(id)
  await rt.actor(escrow, 'failed').terminate('given up')
  await rt.advance('1h')
  assert.equal(await rt.count(escrow), 0)
})

test('retention spares a failed run whose mailbox a retry would deliver', async t => {
  let isDown = true
  const escrow = defineWorkflow({
    type: 'escrow',
    retainMs: '10m',
    types: { events: {} as { type: 'CREDIT' } },
    *run({ key, receive }) {
      if (key === 'compensated') yield* undo(() => sleep(1))
      yield* sleep('1s')
      yield* step('open', () => {
        if (isDown) throw new NonRetryableError('down')
      })
      return yield* receive('CREDIT')
    },
  })
  const pay = senderTo('escrow')
  const { rt, outputOf } = withWallets(t, [escrow, pay])
  const keys = ['retried', 'dismissed', 'compensated']
  for (const key of [...keys, 'unpaid']) await rt.actor(escrow, key).start()
  for (const key of keys) await rt.actor(pay, key).start(['CREDIT'])
  await rt.advance('1h')
  // The run that was undone cannot be retried, so its event is a dead letter, which keeps that run too.
  assert.equal(await rt.count(escrow), 3)
  const letters = await Array.fromAsync(rt.deadLetters.list())
  assert.deepEqual(
    letters.map(({ address }) => address),
    ['escrow/compensated'],
  )
  await rt.deadLetters.drop(letters[0]!.id)
  isDown = false
  await rt.actor(escrow, 'retried').retry()
  await rt.actor(escrow, 'dismissed').terminate('given up')
  await rt.advance('1m')
  assert.deepEqual(await outputOf(escrow, 'retried'), { type: 'CREDIT' })
  await rt.advance('1h')
  assert.equal(await rt.count(escrow), 0)
})

test('a spared actor does not make retention sweep more often', async t => {
  const pay = senderTo('to')
  const { rt } = withWallets(t, [defineWorkflow({ ...brief, retainMs: '1m' }), pay])
  await rt.actor(pay, 'k').start(['CREDIT'])
  await rt.advance('10m')
  const sweeps = t.mock.method(rt.engine.shard.journal, 'ended').mock
  await rt.advance('1h')
  assert.deepEqual([sweeps.callCount(), deadLetters(rt).length], [60, 1])
})

test('the mailbox of a failed run becomes dead letters when its key is reopened, and they are parsed only once', async t => {
  const inCents = z.number().transform(euros => euros * 100)
  const lane = defineWorkflow({
    type: 'lane',
    reopen: 'ended',
    input: inCents,
    events: { JOB: z.object({ price: inCents }) },
    actors: { credit: sends(wallet) },
    *run({ receive, credit }, fee) {
      const { price } = yield* receive('JOB')
      yield* sleep('1s')
      if (price === 0) throw new Error('refused')
      yield* credit(creditOf('ann', price - fee))
    },
  })
  const { rt, centsOf } = withWallets(t, [lane])
  const actor = rt.actor(lane, 'l')
  for (const price of [0, 2, 3]) await actor.send({ type: 'JOB', price }, { start: 1 })
  await Promise.all([assert.rejects(actor.call({ type: 'JOB', price: 9 })), rt.advance('1m')])
  await rt.crash()
  assert.deepEqual(deadLetters(rt), [])
  await actor.send({ type: 'JOB', price: 5 }, { start: 1 })
  await rt.advance('1m')
  for (const { id } of deadLetters(rt)) {
    await rt.deadLetters.retry(id)
    await rt.advance('1m')
  }
  assert.deepEqual([await centsOf('ann'), deadLetters(rt)], [700, []])
  assertReplays(rt)
})
