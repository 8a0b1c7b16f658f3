import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { createStore } from '@xstate/store'
import { assign, sendTo, setup } from 'xstate'
import { z } from 'zod'
import {
  asks,
  createRuntime,
  defineMachine,
  defineStore,
  defineWorkflow,
  each,
  ref,
  starts,
} from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { engineFixture, sendUnawaited } from '#test/support/engine-fixture.ts'

/** Compiles only if the two types are the same. */
function same<One, Other>(
  _: (<T>() => T extends One ? 1 : 2) extends <T>() => T extends Other ? 1 : 2 ? true : false,
) {}

const quiet = { warn() {}, error() {} }

/** Parsing its result again would fail. */
const cents = z.string().transform(euros => Math.round(Number(euros) * 100))

let items = 0

const cart = defineWorkflow({
  type: 'cart',
  input: z.object({ limit: cents, plan: z.string().default('free') }),
  events: {
    ADD: z.strictObject({ price: cents, id: z.string().default(() => `item-${++items}`) }),
    CHECKOUT: z.object({}),
  },
  context: { total: 0, ids: [] as string[] },
  selectors: { total: ({ context }) => context.total },
  *run({ receive, context }, input) {
    same<typeof input, { limit: number; plan: string }>(true)
    for (;;) {
      const event = yield* receive(['ADD', 'CHECKOUT'])
      if (event.type === 'CHECKOUT') return { ...input, total: context.total }
      same<typeof event, { type: 'ADD'; price: number; id: string }>(true)
      context.total += event.price
      context.ids.push(event.id)
    }
  },
})

const till = defineStore({
  type: 'till',
  input: z.object({ float: cents }),
  events: { PAY: z.object({ price: cents }) },
  create: () => ({ float: '1' }),
  selectors: { total: ({ context }) => context.total },
  store: {
    context: input => ({ total: input.float }),
    on: {
      PAY: (context, event) => ({ total: context.total + event.price }),
      REFUND: (context, event: { cents: number }) => ({ total: context.total - event.cents }),
    },
  },
})

const meter = defineMachine({
  type: 'meter',
  input: z.object({ start: cents }),
  events: { ADD: z.object({ type: z.literal('ADD'), price: cents }) },
  machine: setup({
    types: {
      context: {} as { total: number },
      input: {} as { start: number },
      events: {} as { type: 'ADD'; price: number } | { type: 'TIP' } | { type: 'END' },
      output: {} as number,
    },
  }).createMachine({
    context: ({ input }) => ({ total: input.start }),
    initial: 'open',
    states: {
      open: {
        on: {
          ADD: { actions: assign({ total: ({ context, event }) => context.total + event.price }) },
          TIP: { actions: sendTo(({ self }) => self, { type: 'ADD', price: 5 }) },
          END: 'ended',
        },
      },
      ended: { type: 'final' },
    },
    output: ({ context }) => context.total,
  }),
})

test('a workflow gets what its schemas return, also after a crash', async () => {
  await using runtime = await createTestRuntime({ actors: [cart] })
  const handle = runtime.actor(cart, 'a')
  await handle.send({ type: 'ADD', price: '9' }, { start: { limit: '20' } })
  await handle.send({ type: 'ADD', price: '0.5' }, { delayMs: '1h' })
  const before = await handle.getSnapshot()
  await runtime.crash()
  await runtime.advance('1h')
  await handle.send({ type: 'CHECKOUT' })
  assert.deepEqual(await handle.output(), { limit: 2_000, plan: 'free', total: 950 })
  assert.deepEqual((await handle.getSnapshot({ atSeq: before!.seq }))!.context, before!.context)
  assert.equal(new Set((await handle.getSnapshot())!.context.ids).size, 2)
})

test('a store and a machine get what their schemas return', async () => {
  const counter = defineStore({
    type: 'counter',
    create: () => undefined,
    events: { add: z.object({ by: cents }) },
    store: createStore({
      context: { n: 0 },
      on: { add: ({ n }, event: { by: number }) => ({ n: n + event.by }) },
    }),
  })
  await using runtime = await createTestRuntime({ actors: [till, meter, counter] })
  await runtime.actor(till, 'a').send({ type: 'PAY', price: '2' })
  assert.equal((await runtime.actor(till, 'a').ask({ type: 'REFUND', cents: 1 })).snapshot.context.total, 299)
  assert.equal((await runtime.actor(counter, 'a').ask({ type: 'add', by: '2' })).snapshot.context.n, 200)
  const handle = runtime.actor(meter, 'a')
  await handle.start({ start: '1' })
  await handle.send({ type: 'ADD', price: '2' })
  await handle.send({ type: 'TIP' })
  await handle.send({ type: 'END' })
  assert.equal(await handle.output(), 305)
})

test('a value that does not match is refused, by the compiler too, and nothing is stored', async () => {
  await using runtime = await createTestRuntime({ actors: [cart, till, meter] })
  const handle = runtime.actor(cart, 'a')
  const refused = (message: RegExp) => ({ code: 'InvalidEvent', message })
  // @ts-expect-error senders pass the schema's input type
  await assert.rejects(handle.start({ limit: 1 }), refused(/the input to match its schema, found limit: /))
  await handle.start({ limit: '1' })
  // @ts-expect-error likewise
  await assert.rejects(handle.send({ type: 'ADD', price: 1 }), refused(/'ADD' to match.*price: /))
  // @ts-expect-error not among its events
  await assert.rejects(handle.send({ type: 'CHECKOUTT' }), refused(/did you mean 'CHECKOUT'/))
  // @ts-expect-error likewise for a store
  await assert.rejects(runtime.actor(till, 'a').send({ type: 'PAY', price: 1 }), refused(/price/))
  // @ts-expect-error and for a machine
  await assert.rejects(runtime.actor(meter, 'a').send({ type: 'ADD', price: 1 }), refused(/price/))
  assert.equal((await handle.getSnapshot())!.seq, 1)
})

test('a definition with wrong schemas is refused', () => {
  const machine = setup({ types: { events: {} as { type: 'CANCEL'; fee: number } } }).createMachine({
    id: 'm',
    on: { CANCEL: { actions: () => {} } },
  })
  // @ts-expect-error the machine expects a number
  defineMachine({ machine, events: { CANCEL: z.object({ fee: z.string() }) } })
  // @ts-expect-error not an event of the machine
  assert.throws(() => defineMachine({ machine, events: { CANCLE: z.object({}) } }), /did you mean 'CANCEL'/)
  const define = (options: object) => () => defineWorkflow({ type: 'w', ...options, *run() {} })
  assert.throws(
    define({ events: z.object({}) }),
    /events: expected an object with a schema for each event type/,
  )
  assert.throws(define({ input: { name: z.string() } }), /input: expected a Standard Schema/)
})

test('a repeated command is recognized by what was sent, whatever the schema returns each time', async () => {
  let calls = 0
  const stamped = z.object({ note: z.string() }).transform(fields => ({ ...fields, stamp: ++calls }))
  const log = defineWorkflow({
    type: 'log',
    input: stamped,
    events: { NOTE: stamped },
    *run({ receive }) {
      for (;;) yield* receive('NOTE')
    },
  })
  await using runtime = await createTestRuntime({ actors: [log] })
  const handle = runtime.actor(log, 'a')
  await handle.start({ note: 'a' }, { id: 'start' })
  await handle.send({ type: 'NOTE', note: 'b' }, { id: 'note' })
  await runtime.crash()
  await handle.reset({ toSeq: 2, reason: 'folds the entries' })
  assert.equal((await handle.start({ note: 'a' }, { id: 'start' })).duplicate, true)
  assert.equal((await handle.send({ type: 'NOTE', note: 'b' }, { id: 'note' })).duplicate, true)
  await assert.rejects(handle.send({ type: 'NOTE', note: 'c' }, { id: 'note' }), { code: 'IdConflict' })
})

test('values from other actors and for children are parsed once', async () => {
  const price = defineWorkflow({
    type: 'price',
    input: cents,
    *run({ sleep }, input) {
      yield* sleep(0)
      return input
    },
  })
  const boss = defineWorkflow({
    type: 'boss',
    actors: { price, prices: each(price), run: starts(price), pay: asks(till, 'total'), meters: each(meter) },
    *run({ price, prices, run, pay, meters, sendTo, allSettled }) {
      sendTo(ref('till', 't'), { type: 'PAY', price: '1' })
      const paid = yield* pay({ key: 't', event: { type: 'PAY', price: '2' } })
      const refused = yield* allSettled([
        price(1 as never),
        run({ key: 'bad', input: 1 as never }),
        pay({ key: 't', event: { type: 'PAY', price: 1 as never } }),
      ])
      const [item] = yield* meters([{ start: 1 as never }])
      const codes = [...refused, item!].map(one => one.status === 'rejected' && one.reason.code)
      return [paid, yield* price('3'), yield* prices(['4']), yield* run({ key: 'p', input: '5' }), codes]
    },
  })
  await using runtime = await createTestRuntime({ actors: [boss, price, till], logger: quiet })
  await runtime.actor(boss, 'a').start()
  assert.deepEqual(await runtime.actor(boss, 'a').output(), [
    400,
    300,
    [{ status: 'fulfilled', value: 400 }],
    500,
    Array(4).fill('InvalidEvent'),
  ])
})

test('values from a schedule and a batch are parsed once, at the time of the step', async () => {
  const job = defineWorkflow({
    type: 'job',
    input: z.object({ fee: cents, at: z.number(), parsedAt: z.date().default(() => new Date()) }),
    *run({ sleep }, { fee, parsedAt }) {
      yield* sleep(0)
      return [fee, parsedAt.toISOString()]
    },
  })
  await using runtime = await createTestRuntime({ actors: [job, till] })
  await runtime.schedule('hourly', { cron: '0 * * * *', start: job, missed: 'last', input: { fee: '1' } })
  await runtime.advance('1h')
  const output = await runtime.actor(job, 'hourly-2026-01-01T01:00:00Z').output()
  assert.deepEqual(output, [100, '2026-01-01T01:00:00.000Z'])
  await runtime.actor(till, 'a').start({ float: '0' })
  await (await runtime.batch('fees', till, {}, { send: { type: 'PAY', price: '3' } })).output()
  assert.equal(await runtime.actor(till, 'a').select('total'), 300)
})

test('an asynchronous or throwing schema parses what a client sends', async () => {
  const link = defineWorkflow({
    type: 'link',
    input: z.string().transform(async text => text.toUpperCase()),
    events: { OPEN: z.object({ url: z.string().transform(url => new URL(url).host) }) },
    *run({ receive }, name) {
      return [name, (yield* receive('OPEN')).url]
    },
  })
  await using runtime = await createTestRuntime({ actors: [link] })
  const handle = runtime.actor(link, 'a')
  await handle.start('docs')
  await assert.rejects(handle.send({ type: 'OPEN', url: 'x' }), {
    code: 'InvalidEvent',
    message: /Invalid URL/,
  })
  await handle.send({ type: 'OPEN', url: 'https://example.com/a' })
  assert.deepEqual(await handle.output(), ['DOCS', 'example.com'])
})

test("'schemas' only checks, and warns once that it drops a changed value", async () => {
  const warnings: string[] = []
  const sum = defineStore({
    type: 'sum',
    create: () => undefined,
    schemas: { events: { add: z.object({ by: z.coerce.number() }) } },
    store: {
      context: { last: undefined as unknown },
      on: { add: (_, event: { by: unknown }) => ({ last: event.by }) },
    },
  })
  const logger = { ...quiet, warn: (_: object, message: string) => void warnings.push(message) }
  await using runtime = await createTestRuntime({ actors: [sum], logger })
  const handle = runtime.actor(sum, 'a')
  await handle.send({ type: 'add', by: 1 })
  assert.equal(warnings.length, 0)
  await handle.send({ type: 'add', by: '1' })
  assert.equal((await handle.ask({ type: 'add', by: '2' })).snapshot.context.last, '2')
  assert.equal(warnings.length, 1)
  assert.match(warnings[0]!, /schemas\.events\.add of 'sum' returned a changed value.*'events'/)
})

test('each version parses with its own schemas, and migrate gets the parsed input', async () => {
  const older = defineWorkflow({
    type: 'sum',
    version: '1',
    input: cents,
    events: { ADD: z.object({ euros: cents }) },
    context: { total: 0 },
    *run({ receive, context }) {
      for (;;) context.total += (yield* receive('ADD')).euros
    },
  })
  const newer = defineWorkflow({
    type: 'sum',
    version: '2',
    previous: [older],
    input: cents,
    events: { ADD: z.object({ price: cents }) },
    context: { total: 0 },
    migrate: old => old.input + old.context.total,
    *run({ receive, context }, first) {
      context.total = first
      for (;;) context.total += (yield* receive('ADD')).price
    },
  })
  const path = mkdtempSync(join(tmpdir(), 'perdure-schemas-'))
  {
    await using before = await createRuntime({ actors: [older], path })
    await before.actor(older, 'a').start('1')
  }
  {
    await using runtime = await createRuntime({ actors: [newer], path })
    const handle = runtime.actor(newer, 'a')
    await handle.send({ type: 'ADD', euros: '2' } as never)
    await assert.rejects(handle.send({ type: 'ADD', price: '2' }), { code: 'InvalidEvent', message: /euros/ })
    await handle.upgrade()
    assert.equal((await handle.ask({ type: 'ADD', price: '3' })).snapshot.context.total, 600)
  }
  rmSync(path, { recursive: true })
})

test('a dead letter holds the event as it was sent, and its retry parses it once', async () => {
  let isBroken = true
  const box = defineStore({
    type: 'box',
    create: () => undefined,
    events: { PUT: z.object({ price: cents.refine(async () => true) }) },
    store: {
      context: { price: 0 },
      on: { PUT: (_, { price }) => (isBroken ? assert.fail('broken') : { price }) },
    },
  })
  await using runtime = await engineFixture([box])
  await assert.rejects(runtime.actor(box, 'a').send({ type: 'PUT', price: '1' }), { code: 'StepFailed' })
  assert.equal((await runtime.stats()).deadLetters, 0)
  await sendUnawaited(runtime.engine, 'box/a', { type: 'PUT', price: '1' }, 'put')
  isBroken = false
  for await (const { id } of runtime.deadLetters.list()) await runtime.deadLetters.retry(id)
  assert.equal((await runtime.actor(box, 'a').getSnapshot())!.context.price, 100)
})

test('schemas get the blobs that are sent, and may read them', async () => {
  const upload = defineWorkflow({
    type: 'upload',
    input: z.object({ file: z.instanceof(Blob) }),
    events: { NOTE: z.object({ note: z.instanceof(Blob).transform(blob => blob.text()) }) },
    *run({ receive }, { file }) {
      return [file.size, (yield* receive('NOTE')).note]
    },
  })
  await using runtime = await createTestRuntime({ actors: [upload] })
  const handle = runtime.actor(upload, 'a')
  await handle.start({ file: new Blob(['abc']) })
  await handle.send({ type: 'NOTE', note: new Blob(['read me']) })
  assert.deepEqual(await handle.output(), [3, 'read me'])
})

test('replies types and parses the result of call, which skips time', async () => {
  const quotes = defineWorkflow({
    type: 'quotes',
    events: {
      QUOTE: z.object({ euros: z.unknown(), id: z.number().default(() => ++items) }),
      PING: z.object({}),
    },
    replies: { QUOTE: cents },
    *run({ receive, reply, sleep }) {
      for (;;) {
        const event = yield* receive(['QUOTE', 'PING'])
        if (event.type === 'PING') reply(event)
        else if (typeof event.euros === 'string') {
          yield* sleep('2d')
          reply(event, event.euros)
          // @ts-expect-error the code passes the schema's input type
        } else reply(event, 1)
      }
    },
  })
  await using runtime = await createTestRuntime({ actors: [quotes], skipTime: true, logger: quiet })
  const handle = runtime.actor(quotes, 'a')
  await handle.start()
  const quote = await handle.call({ type: 'QUOTE', euros: '2' }, { id: 'q' })
  const pong = await handle.call({ type: 'PING' })
  same<[typeof quote, typeof pong], [number, unknown]>(true)
  assert.deepEqual([quote, pong], [200, undefined])
  await runtime.crash()
  assert.equal(await handle.call({ type: 'QUOTE', euros: '2' }, { id: 'q' }), 200)
  await assert.rejects(handle.call({ type: 'QUOTE', euros: 2 }), {
    code: 'Unavailable',
    message: /reply to 'QUOTE' to match its schema/,
  })
  assert.throws(
    () => defineWorkflow({ type: 'w', events: { QUOTE: cents }, replies: { QOUTE: cents }, *run() {} }),
    /did you mean 'QUOTE'/,
  )
})
