/** What a program that follows the last release's manual relies on when it gives no options. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { MockLanguageModelV4 } from 'ai/test'
import { assign, createMachine, fromPromise, setup } from 'xstate'
import { defineAgent } from '#machines/agent/index.ts'
import {
  asks,
  defineMachine,
  defineStore,
  defineWorkflow,
  type Receipt,
  sends,
  step,
} from '#runtime/index.ts'
import { createTestRuntime, explore } from '#runtime/tools/testing/index.ts'
import { buyer, stock, world as stockWorld, ticket } from './1.0/actors.ts'
import { adviser, booking, world as bookingWorld } from './1.1/actors.ts'

suite('retries and repeated starts', () => {
  const attempts = { step: 0, promise: 0 }
  const patient = defineWorkflow({
    type: 'patient',
    version: '1',
    *run(_, name: string) {
      return yield* step('look up', async () => {
        if (++attempts.step < 14) throw Object.assign(new Error('not there yet'), { status: 404 })
        return name
      })
    },
  })
  const plain = defineMachine({
    version: '1',
    machine: createMachine({
      id: 'plain',
      initial: 'calling',
      states: {
        calling: {
          invoke: {
            src: fromPromise(async () => {
              attempts.promise++
              throw new Error('503')
            }),
            onError: 'failed',
          },
        },
        failed: { type: 'final' },
      },
    }),
  })
  let isDown = true
  const keyed = defineWorkflow({
    type: 'keyed',
    version: '1',
    *run() {
      yield* step('charge', async ({ idempotencyKey }) => {
        if (isDown) throw new TypeError('fetch failed')
        return idempotencyKey
      })
    },
  })

  test('a step is retried without a limit, a plain promise is not, and late commands are refused', async () => {
    await using runtime = await createTestRuntime({
      actors: [patient, plain, keyed],
      logger: { warn() {}, error() {} },
    })
    await runtime.actor(patient, 'a').start('ann')
    await runtime.actor(plain, 'a').start(undefined)
    await runtime.advance('1h')

    assert.deepEqual(attempts, { step: 14, promise: 1 })
    assert.equal(await runtime.actor(patient, 'a').output(), 'ann')
    await assert.rejects(runtime.actor(patient, 'a').start('bob'), { code: 'AlreadyExists' })
    await assert.rejects(runtime.actor(plain, 'a').send({ type: 'LATE' }))

    await runtime.actor(keyed, 'a').start()
    await runtime.advance('8h')
    await runtime.actor(keyed, 'b').start()
    await runtime.advance('22h')
    isDown = false
    await runtime.advance('6m')
    assert.equal((await runtime.actor(keyed, 'a').pending())[0]?.state, 'paused', 'its key has expired')
    assert.equal(
      (await runtime.actor(keyed, 'b').getSnapshot())!.status,
      'done',
      'an outage of 22 hours heals without an operator',
    )
  })
})

suite('messages, asks and agents', () => {
  let hasBug = true
  const storeOf = (type: string, options: { onBug?: 'wait'; unhandled?: 'record' } = {}) =>
    defineStore({
      type,
      version: '1',
      create: () => undefined,
      ...options,
      selectors: { total: ({ context }) => context.total },
      store: {
        context: { total: 0 },
        on: {
          ADD: ({ total }) => {
            if (hasBug) throw new TypeError('a typo')
            return { total: total + 1 }
          },
        },
      },
    })
  const [patient, plain, lenient] = [
    storeOf('patient', { onBug: 'wait' }),
    storeOf('plain'),
    storeOf('lenient', { unhandled: 'record' }),
  ]
  const asker = defineWorkflow({
    type: 'asker',
    version: '1',
    actors: {
      patient: asks(patient, 'total'),
      plain: asks(plain, 'total'),
      hasty: asks(patient, 'total', { timeoutMs: '30s' }),
    },
    *run(tools, whom: 'patient' | 'plain' | 'hasty') {
      try {
        return yield* tools[whom]({ key: whom, event: { type: 'ADD' } })
      } catch (error) {
        return (error as { code: string }).code
      }
    },
  })
  const once = defineWorkflow({
    type: 'once',
    version: '1',
    types: { events: {} as { type: 'GO' } },
    *run({ receive }, name: string) {
      yield* receive('GO')
      return name
    },
  })
  const sender = defineWorkflow({
    type: 'sender',
    version: '1',
    actors: {
      tell: sends(once),
      tellPlain: sends<{ type: 'MISSPELLED' }>('plain'),
      tellLenient: sends<{ type: 'MISSPELLED' }>('lenient'),
    },
    *run({ tell, tellPlain, tellLenient, sleep }) {
      yield* tell({ key: 'missing', event: { type: 'GO' } })
      yield* tell({ key: 'started', start: 'ann', event: { type: 'GO' } })
      yield* sleep('1s')
      yield* tell({ key: 'started', event: { type: 'GO' } })
      yield* tellPlain({ key: 'p', event: { type: 'MISSPELLED' } })
      yield* tellLenient({ key: 'l', event: { type: 'MISSPELLED' } })
      return 'went on'
    },
  })
  const model = new MockLanguageModelV4({
    doGenerate: async () => ({
      content: [{ type: 'text', text: 'hello' }],
      finishReason: { unified: 'stop', raw: undefined },
      warnings: [],
      usage: {
        inputTokens: { total: 2, noCache: 2, cacheRead: 0, cacheWrite: 0 },
        outputTokens: { total: 1, text: 1, reasoning: 0 },
      },
    }),
  })
  const [silent, emitting] = [
    defineAgent({ type: 'silent', version: '1', model }),
    defineAgent({ type: 'emitting', version: '1', model, emitAnswers: true }),
  ]

  test('lost messages are dead letters, an ask waits for a fix, and an agent emits only on request', async () => {
    await using runtime = await createTestRuntime({
      actors: [patient, plain, lenient, asker, once, sender, silent, emitting],
      logger: { warn() {}, error() {} },
    })
    const answered: string[] = []
    for (const agent of [silent, emitting]) {
      const group = await runtime.consumerGroup(`of-${agent.type}`, agent, { events: ['answered'] })
      group.consume(async () => {
        answered.push(agent.type)
      })
      await runtime.actor(agent, 'a').start({ prompt: 'hi' })
    }
    for (const whom of ['patient', 'plain', 'hasty'] as const) await runtime.actor(asker, whom).start(whom)
    await runtime.actor(sender, 's').start()
    await runtime.advance('2d')

    assert.deepEqual(answered, ['emitting'])
    assert.equal(await runtime.actor(sender, 's').output(), 'went on')
    assert.equal(await runtime.actor(once, 'started').output(), 'ann')
    const letters: string[] = []
    for await (const { address, event } of runtime.deadLetters.list())
      if (event !== 'ADD') letters.push(`${address} ${event}`)
    assert.deepEqual(letters.sort(), ['once/missing GO', 'once/started GO', 'plain/p MISSPELLED'])
    assert.equal(await runtime.actor(asker, 'hasty').output(), 'StepFailed')
    for (const whom of ['patient', 'plain'])
      assert.equal(
        (await runtime.actor(asker, whom).getSnapshot())!.status,
        'active',
        'an ask waits for the fix',
      )
    hasBug = false
    await runtime.crash()
    await runtime.advance('1h')
    for (const whom of ['patient', 'plain']) assert.equal(await runtime.actor(asker, whom).output(), 1)
  })
})

suite('receipts, ignored events and quarantines', () => {
  let answer = () => {}
  const answered = new Promise<void>(resolve => {
    answer = resolve
  })
  const plainBooking = defineMachine({
    version: '1',
    machine: setup({ actors: { charge: fromPromise(() => answered) } }).createMachine({
      id: 'booking',
      initial: 'charging',
      states: {
        charging: { invoke: { src: 'charge', onDone: 'paid' } },
        paid: { on: { CONFIRM: 'confirmed' } },
        confirmed: { type: 'final' },
      },
    }),
  })
  const sender = defineWorkflow({
    type: 'sender',
    version: '1',
    actors: { tell: sends(plainBooking) },
    *run({ tell }) {
      yield* tell({ key: 'b', event: { type: 'CONFIRM' } })
    },
  })
  const child = createMachine({
    initial: 'done',
    context: ({ self }) => ({ key: self.key }),
    states: { done: { type: 'final' } },
    output: ({ context }) => context.key,
  })
  const parent = defineMachine({
    version: '1',
    machine: setup({ actors: { child } }).createMachine({
      id: 'parent',
      context: { key: undefined as unknown },
      invoke: { src: 'child', onDone: { actions: assign({ key: ({ event }) => event.output }) } },
    }),
  })
  const hasty = defineWorkflow({
    type: 'hasty',
    version: '1',
    actors: { take: asks(stock, 'takers', { timeoutMs: '23h' }) },
    *run({ take }) {
      try {
        return yield* take({ key: 's', event: { type: 'TAKE', by: 'hasty' } })
      } catch (error) {
        return (error as { code: string }).code
      }
    },
  })
  const echo = defineStore({
    type: 'echo',
    version: '1',
    create: () => undefined,
    store: {
      context: { isBack: false },
      on: {
        OUT(_context, _event, enqueue) {
          enqueue.effect(({ send }) => send({ type: 'BACK' }))
        },
        BACK: () => ({ isBack: true }),
      },
    },
  })

  const startRuntime = () =>
    createTestRuntime({
      actors: [plainBooking, sender, parent, hasty, echo, buyer, stock, ticket],
      logger: { warn() {}, error() {} },
    })

  const fate = async (receipt: Promise<Receipt & { handled?: boolean; held?: boolean }>) =>
    receipt.then(
      ({ handled, held }) => (held ? 'held' : handled === false ? 'no effect' : 'applied'),
      error => error.code,
    )

  test('an early event for a machine that is on time is refused, or becomes a dead letter', async () => {
    await using runtime = await startRuntime()
    const b = runtime.actor(plainBooking, 'b')
    await b.start()
    assert.deepEqual(
      [await fate(b.send({ type: 'CONFIRM' })), await fate(b.ask({ type: 'CONFIRM' }))],
      ['NotHandled', 'NotHandled'],
    )
    await runtime.actor(sender, 's').start(undefined, { until: 'done' })
    answer()
    await runtime.advance('1h')
    assert.equal((await b.getSnapshot())!.value, 'paid', 'a refused event is not kept for the next state')
    const letters: string[] = []
    for await (const { address, event } of runtime.deadLetters.list()) letters.push(`${address} ${event}`)
    assert.deepEqual(letters, ['booking/b CONFIRM'])
    assert.deepEqual(
      [
        await fate(b.send({ type: 'CONFIRM' })),
        await fate(b.send({ type: 'CONFIRM' })),
        await fate(b.cancel('late')),
        await fate(b.terminate('late')),
      ],
      ['applied', 'NotHandled', 'no effect', 'no effect'],
    )
  })

  test('quarantined and suspended actors hold or refuse commands', async t => {
    await using runtime = await startRuntime()
    const s = runtime.actor(stock, 's')
    const suspended = runtime.actor(ticket, 't')
    await s.start(undefined)
    assert.deepEqual(
      [
        await fate(s.release()),
        await fate(s.quarantine('a recount')),
        await fate(s.send({ type: 'TAKE', by: 'client' })),
      ],
      ['no effect', 'applied', 'Unavailable'],
    )
    stockWorld.hasBug = true
    t.after(() => {
      stockWorld.hasBug = false
    })
    for (const one of [
      suspended,
      runtime.actor(buyer, 'ann'),
      runtime.actor(hasty, 'h'),
      runtime.actor(parent, 'zoë/1'),
    ])
      await one.start(undefined)
    await runtime.actor(echo, 'e').send({ type: 'OUT' })
    await runtime.advance('3d')
    const note = { type: 'NOTE', text: 'hello' } as const
    assert.deepEqual(
      [
        await fate(suspended.send(note)),
        await fate(suspended.cancel('no show')),
        await fate(suspended.ask(note)),
      ],
      ['held', 'held', 'Unavailable'],
    )
    await s.release()
    await runtime.advance('1m')
    assert.deepEqual(
      [
        (await runtime.actor(buyer, 'ann').getSnapshot())!.value,
        await runtime.actor(hasty, 'h').output(),
        await s.select('takers'),
      ],
      ['served', 'Unavailable', ['ann']],
    )
    assert.equal((await runtime.actor(parent, 'zoë/1').getSnapshot())!.context.key, 'zoë/1')
    assert.ok((await runtime.actor(echo, 'e').getSnapshot())!.context.isBack)
  })
})

suite('deferred events, models and explored outages', () => {
  let answer = () => {}
  let saved = ''
  const answered = new Promise<void>(resolve => {
    answer = resolve
  })
  const logger = { warn() {}, error() {} }
  const gate = defineMachine({
    version: '1',
    defer: ['PASS'],
    machine: createMachine({
      id: 'gate',
      initial: 'idle',
      states: {
        idle: { on: { WAIT: 'waiting' } },
        waiting: { tags: 'defer', on: { OPEN: 'open', SHUT: 'done' } },
        open: { on: { PASS: 'done' } },
        done: { type: 'final' },
      },
    }),
  })
  const draft = defineStore({
    type: 'draft',
    version: '1',
    create: () => undefined,
    store: {
      context: { text: 'old' },
      on: {
        EDIT: () => ({ text: 'new' }),
        SAVE(_context, _event, enqueue) {
          enqueue.effect(async ({ getSnapshot }) => {
            await answered
            saved = getSnapshot().context.text
          })
        },
      },
    },
  })

  const startRuntime = () =>
    createTestRuntime({ actors: [booking, gate, draft, adviser], logger, activityWaitMs: 1 })

  const fate = async (receipt: Promise<Receipt>) =>
    receipt.then(
      ({ handled, held }) => (held ? 'held' : handled === false ? 'no effect' : 'applied'),
      error => error.code,
    )

  test('deferred and internal events are held and refused', async () => {
    bookingWorld.call = () => answered
    await using runtime = await startRuntime()
    const b = runtime.actor(booking, 'b')
    const extra = (price: number) => ({ type: 'extra.add', price }) as const
    await b.start()
    await runtime.advance('1s')
    // @ts-expect-error only the machine may raise it
    assert.equal(await fate(b.send({ type: 'own.remind' })), 'InvalidEvent')
    assert.deepEqual([await fate(b.ask({ type: 'CONFIRM' })), await fate(b.send(extra(1)))], ['held', 'held'])
    assert.equal(await fate(b.send(extra(1))), 'no effect', 'a double click without ids counts once')
    await runtime.advance('11s')
    const asked = b.ask(extra(1), { until: 'confirmed' })
    for (const type of ['SAVE', 'EDIT'] as const) await runtime.actor(draft, 'd').send({ type })
    answer()
    assert.deepEqual(
      (await asked).snapshot.context.taken,
      ['own.remind', 'CONFIRM', 100, 100],
      '`until` counts from when the event is applied',
    )
    assert.equal(saved, 'new')
  })

  test('a state with the tag `defer` holds events', async () => {
    await using runtime = await startRuntime()
    for (const type of ['OPEN', 'SHUT']) {
      const one = runtime.actor(gate, type)
      const fates = []
      await one.start()
      for (const event of ['PASS', 'WAIT', 'PASS', type]) fates.push(await fate(one.send({ type: event })))
      assert.deepEqual(
        [...fates, (await one.getSnapshot())!.value],
        ['no effect', 'applied', 'held', 'applied', 'done'],
      )
    }
    const letters = []
    for await (const { address } of runtime.deadLetters.list()) letters.push(address)
    assert.deepEqual(letters, ['gate/SHUT'], 'an event that is still held at the end is a dead letter')
  })

  test('a machine gets the results and errors of a model', async () => {
    bookingWorld.call = async () => {}
    await using runtime = await startRuntime()
    await runtime.actor(adviser, 'a').start()
    const say = async (text: string) =>
      (await runtime.actor(adviser, 'a').ask({ type: 'SAY', text }, { until: 'idle' })).snapshot.context
        .answer
    assert.deepEqual(
      [await say('rude'), await say('find')],
      [
        { code: 'ModelCallRejected' },
        { text: 'find,call-1', isFinal: true, finishReason: 'stop', tokens: 30 },
      ],
    )
  })

  test('`explore` finds an event that an outage loses', async () => {
    await exploreOutages(['CONFIRM'])
    await assert.rejects(exploreOutages([]), { name: 'ExploreError' })
  })

  function exploreOutages(defer: string[]) {
    const seat = defineMachine({
      version: '1',
      defer,
      machine: createMachine(
        {
          id: 'seat',
          initial: 'charging',
          states: {
            charging: { invoke: { src: 'charge', onDone: 'paid' } },
            paid: { on: { CONFIRM: 'confirmed' } },
            confirmed: {},
          },
        },
        { actors: { charge: fromPromise(async () => {}) } },
      ),
    })
    return explore(
      () => ({
        actors: [seat],
        logger,
        async scenario(runtime) {
          await runtime.actor(seat, 's').start()
          await runtime.advance('1h')
          await runtime.actor(seat, 's').send({ type: 'CONFIRM' })
        },
        async check(runtime) {
          assert.equal((await runtime.actor(seat, 's').getSnapshot())!.value, 'confirmed')
        },
      }),
      { outages: true, only: ({ kind }) => kind === 'outage', onProgress() {} },
    )
  }
})
