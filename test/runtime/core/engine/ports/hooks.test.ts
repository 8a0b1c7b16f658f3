/** What activities get from their runtime, the interceptor around them, and the report of failures. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { pino } from 'pino'
import { assign, createActor, sendTo, setup, toPromise } from 'xstate'
import {
  type ActivityArguments,
  type ActorErrorReport,
  activity,
  defineMachine,
  defineWorkflow,
  type RuntimeOptions,
  ref,
} from '#runtime/index.ts'
import { type VirtualTimeOptions, VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, gate, listeningLogger } from '#test/support/engine-fixture.ts'
import { ownServices } from '#test/support/own-services.ts'
import { queuedJob, startJobs } from '#test/support/queued-job.ts'

function fixture(t: TestContext, options: VirtualTimeOptions) {
  const rt = new VirtualTimeRuntime({ activityWaitMs: 0, logger: listeningLogger(), ...options })
  t.after(() => rt.stop())
  return rt
}

test('an activity gets its actor, its name and the services, also in a child and through a spread', async t => {
  const look = activity(async call => {
    const { actor, activity, services, log } = { ...call }
    return [actor, activity, services, typeof log.info]
  })
  const child = defineWorkflow({
    type: 'child',
    version: '1',
    actors: { look },
    *run({ look }) {
      return yield* look()
    },
  })
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { child },
    *run({ child }) {
      return yield* child()
    },
  })
  const handle = fixture(t, { actors: [order], services: ownServices({ db: 'real' }) }).actor(order, 'ö/1')
  await handle.start()
  const actor = { type: 'order', key: 'ö/1', id: 'order/%C3%B6%2F1/child' }
  assert.deepEqual(await handle.output(), [actor, 'look', { db: 'real' }, 'function'])
})

test('reading a service that nobody passed names the option', async t => {
  const job = queuedJob(
    { retry: { attempts: 1 } },
    async ({ services }) => (services as object as { db: unknown }).db,
  )
  const outputs = await startJobs(fixture(t, { actors: [job] }), job, 1)
  assert.match(String(await outputs()), /services\.db is missing: pass the option 'services'/)
})

test('`log` is a pino child, made when it is first read', async t => {
  const lines: object[] = []
  const logger = pino({ base: null, timestamp: false }, { write: line => void lines.push(JSON.parse(line)) })
  const child = t.mock.method(logger, 'child')
  const job = queuedJob({}, async call => {
    if (call.input === 1) for (const sku of ['tea', 'jam']) call.log.info({ sku }, 'reserving')
  })
  await (await startJobs(fixture(t, { actors: [job], logger }), job, 3))()
  const common = { level: 30, actor: 'job/1', activity: 'mail', attempt: 1, msg: 'reserving' }
  assert.deepEqual(lines, [
    { ...common, sku: 'tea' },
    { ...common, sku: 'jam' },
  ])
  assert.equal(child.mock.callCount(), 1)
})

test('a logger with only `warn` and `error` gets the lines of those levels, with the fields', async t => {
  const lines: unknown[] = []
  const write = (fields: object, message: string) => void lines.push([fields, message])
  const err = new Error('no stock')
  const job = queuedJob({}, async ({ log }) => {
    log.info('not logged')
    log.child({ sku: 'tea' }).warn('%d left', 2)
    log.fatal(err)
  })
  await (await startJobs(fixture(t, { actors: [job], logger: { warn: write, error: write } }), job, 1))()
  const fields = { actor: 'job/0', activity: 'mail', attempt: 1 }
  assert.deepEqual(lines, [
    [{ ...fields, sku: 'tea' }, '2 left'],
    [{ ...fields, err }, 'no stock'],
  ])
})

test('the default logger writes `info`, whatever the fields hold', async t => {
  const circular: Record<string, unknown> = { client: new (class Client {})(), run() {} }
  circular.self = circular
  const job = queuedJob({}, async ({ log }) => log.info(circular, 'reserving'))
  const write = t.mock.method(process.stderr, 'write', () => true)
  const outputs = await (await startJobs(fixture(t, { actors: [job], logger: undefined }), job, 1))()
  write.mock.restore()
  assert.deepEqual(outputs, [undefined])
  const { level, actor, msg } = JSON.parse(String(write.mock.calls[0]?.arguments[0]))
  assert.deepEqual([level, actor, msg], [30, 'job/0', 'reserving'])
})

test('under plain XState an activity has an actor and a log too', async () => {
  const lines: unknown[][] = []
  const look = activity(async ({ log, actor }) => log.info(actor.key))
  const machine = setup({ actors: { look } }).createMachine({
    initial: 'looking',
    states: { looking: { invoke: { src: 'look', onDone: 'done' } }, done: { type: 'final' } },
  })
  await toPromise(createActor(machine, { id: 'o-1', logger: (...line) => lines.push(line) }).start())
  assert.deepEqual(lines, [[{ actor: 'o-1', activity: 'look', attempt: 1 }, 'o-1']])
})

const interceptors: [string, RuntimeOptions['aroundActivity'], unknown[]][] = [
  [
    'replaces the result',
    async (_, next) => `${await next().catch(() => 'nothing')}!`,
    ['ran 0!', 'nothing!'],
  ],
  ['replaces the input', (_, next) => next({ input: 7 }), ['ran 7', 'ran 7']],
  ['returns nothing', (_, next) => void next(), ['ran 0', 'failed']],
  ['throws', call => assert.fail(`no ${call.activity}`), ['ERR_ASSERTION', 'ERR_ASSERTION']],
]
for (const [does, aroundActivity, expected] of interceptors)
  test(`an interceptor that ${does}`, async t => {
    const job = queuedJob({ retry: { attempts: 1 } }, async ({ input }) => {
      if (input === 1) throw new Error('failed')
      return `ran ${input}`
    })
    assert.deepEqual(
      await (await startJobs(fixture(t, { actors: [job], aroundActivity }), job, 2))(),
      expected,
    )
  })

test('a hand-off ends `next()`, and takes effect unless the interceptor then throws', async t => {
  const seen: unknown[] = []
  const tokens: string[] = []
  const sign = activity<string, void>(
    async ({ token, elsewhere }) => {
      tokens.push(token)
      return elsewhere()
    },
    { attemptMs: '3d' },
  )
  const contract = defineWorkflow({
    type: 'contract',
    actors: { sign },
    *run({ sign }) {
      return yield* sign()
    },
  })
  const rt = fixture(t, {
    actors: [contract],
    async aroundActivity({ attempt }, next) {
      seen.push(await next())
      if (attempt === 1) throw new Error('the transaction could not be committed')
      return 'not the result'
    },
  })
  const handle = rt.actor(contract, 'c')
  await handle.start(undefined)
  await rt.advance('1m')
  assert.deepEqual(seen, [undefined, undefined])
  assert.deepEqual(
    (await handle.pending()).map(({ state, attempt }) => [state, attempt]),
    [['elsewhere', 2]],
  )
  await rt.attempt(tokens[1]!).complete('signed')
  assert.equal(await handle.output(), 'signed')
})

test('an attempt that times out in its interceptor does not run afterwards', async t => {
  const { open, opened } = gate()
  const job = queuedJob({ attemptMs: 10, retry: { attempts: 1 } })
  let late: Promise<unknown> | undefined
  const aroundActivity: RuntimeOptions['aroundActivity'] = (_, next) => {
    late = opened.then(() => next())
    return late
  }
  const rt = fixture(t, { actors: [job], aroundActivity })
  const outputs = await startJobs(rt, job, 1)
  await rt.advance(10)
  assert.deepEqual(await outputs(), ['Timeout'])
  open()
  await assert.rejects(late!, /no result within 10 ms/)
})

const charge = activity(
  async () => {
    throw Object.assign(new RangeError('declined', { cause: new Error('402') }), { code: 'Declined' })
  },
  { retry: { attempts: 2 } },
)
const explode = (): never => assert.fail('bad code')
const shop = defineMachine({
  type: 'shop',
  version: '1',
  machine: setup({ actors: { charge }, actions: { explode } }).createMachine({
    initial: 'open',
    states: {
      open: {
        on: {
          PAY: 'charging',
          PAY_BADLY: 'chargingBadly',
          BREAK: { actions: assign(explode) },
          ACT: { actions: 'explode' },
          TELL: { actions: sendTo(ref('nobody', 'n-1'), { type: 'HELLO' }) },
        },
      },
      charging: { invoke: { src: 'charge' } },
      chargingBadly: { invoke: { src: 'charge', onError: { actions: assign(explode) } } },
    },
  }),
})

test('onActorError gets each failure once, after its commit and not again after a crash', async t => {
  const reports: ActorErrorReport[] = []
  const durable: boolean[] = []
  const rt = fixture(t, {
    actors: [shop],
    onActorError: report => {
      reports.push(report)
      durable.push((rt.engine.shard.journal.read(report.actor.id)?.record.seq ?? 0) >= (report.seq ?? 0))
    },
  })
  const handle = rt.actor(shop, 's-1')
  await handle.start(undefined)
  await assert.rejects(handle.send({ type: 'BREAK' }), { code: 'StepFailed' })
  for (const type of ['ACT', 'TELL', 'PAY']) await handle.send({ type })
  await rt.advance(1_000)
  await rt.crash()
  await handle.getSnapshot({ atSeq: 6 })
  await rt.advance(1_000)
  assertReplays(rt)
  assert.deepEqual(
    reports.map(({ kind, actor, event, activity, action, attempt }) =>
      [kind, actor.id, activity ?? action ?? event, attempt].join(' ').trim(),
    ),
    [
      'refusal shop/s-1 BREAK',
      'action shop/s-1 explode',
      'deadLetter nobody/n-1 HELLO',
      'attempt shop/s-1 charge 1',
      'activity shop/s-1 charge 2',
      'actor shop/s-1 $result',
    ],
  )
  assert.ok(durable.every(Boolean))
  const { error } = reports[4]!
  assert.ok(error instanceof Error)
  assert.deepEqual({ ...error }, { code: 'Declined', errorClasses: ['RangeError'] })
  assert.deepEqual([error.name, (error.cause as Error).message], ['RangeError', '402'])
  assert.match(error.stack!, /hooks\.test/)
})

test('a hook that throws or rejects harms nothing; an error that the code throws on is still reported', async t => {
  const logger = listeningLogger()
  const kinds: string[] = []
  const onActorError = ({ kind }: ActorErrorReport) =>
    kinds.push(kind) % 2 === 0 ? Promise.reject(new Error('down')) : assert.fail('down')
  const rt = fixture(t, { actors: [shop], onActorError, logger })
  const handle = rt.actor(shop, 's-1')
  await handle.start(undefined)
  await handle.send({ type: 'PAY_BADLY' })
  await rt.advance(1_000)
  assert.equal((await handle.getSnapshot())?.status, 'active')
  assert.deepEqual(kinds, ['attempt', 'suspended'])
  assert.equal(logger.logged.filter(line => line.includes('onActorError threw')).length, kinds.length)
})

test('hooks of the wrong type are refused', t => {
  for (const [hooks, message] of [
    [{ services: () => ({}) }, /option services: expected an object such as \{ db \}, found a function/],
    [{ services: Promise.resolve({}) }, /found a promise: await it/],
    [{ onActorError: 'log' }, /option onActorError: expected a function, found string/],
  ] as const)
    assert.throws(() => fixture(t, { actors: [shop], ...(hooks as object) }), { message })
})

test("a copy of an activity's arguments has all of them, also if an interceptor passes it on", async t => {
  const { signal } = new AbortController()
  let copy: ActivityArguments<unknown> | undefined
  const sign = activity((call: ActivityArguments<unknown>) => {
    copy = { ...call }
    return copy.elsewhere()
  })
  const contract = defineWorkflow({
    type: 'contract',
    version: '1',
    actors: { sign },
    *run({ sign }) {
      return yield* sign('ann')
    },
  })
  const rt = fixture(t, {
    actors: [contract],
    aroundActivity: (call, next) => next({ ...call, signal } as never),
  })
  await rt.actor(contract, 'c').start()
  await rt.advance(0)
  assert.equal(copy?.signal, signal)
  await rt.attempt(copy.token).complete('signed')
  assert.equal(await rt.actor(contract, 'c').output(), 'signed')
})
