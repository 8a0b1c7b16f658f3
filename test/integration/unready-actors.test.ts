/** The manual's table of what becomes of an event, for each way to send it and each condition of its actor. */
import assert from 'node:assert/strict'
import { after, before, type TestContext, test } from 'node:test'
import { postgresOutbox } from '#runtime/addons/outbox/postgres/index.ts'
import { streamSource } from '#runtime/addons/source/index.ts'
import { asks, calls, defineWorkflow, type Runtime, ref, sends } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { readPage } from '#test/support/manual.ts'
import { startRuntime } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { inTransaction, type PostgresServer, startPostgres } from '#test/support/postgres.ts'
import { apiOf, rawStream } from '#test/support/source-fixture.ts'
import { until } from '#test/support/until.ts'

const MAILBOX_EVENTS = 1_000
const BACKFILL = "a schedule's backfill"

type Job = { type: 'JOB'; name: string }

/** The keys of the desks whose code has a bug. */
const broken = new Set<string>()

/** Takes no job until it is opened. */
const desk = defineWorkflow({
  type: 'desk',
  version: '1',
  types: { events: {} as Job | { type: 'OPEN' } },
  context: { taken: [] as string[] },
  selectors: { isThere: () => true },
  *run({ receive, reply, context, key }, _tick: object) {
    yield* receive('OPEN', { timeoutMs: '30d' })
    if (broken.has(key)) throw new TypeError('a bug')
    for (;;) {
      const job = yield* receive('JOB')
      if (job.name !== '') context.taken.push(job.name)
      reply(job, true)
    }
  },
})

const STEPS = {
  '`sends`': 'send',
  '`sendTo`': undefined,
  '`asks`': 'ask',
  '`calls`': 'call',
  '`asks` with a `timeoutMs` under a day': 'hastyAsk',
  '`calls` with a `timeoutMs` under a day': 'hastyCall',
} as const

const courier = defineWorkflow({
  type: 'courier',
  version: '1',
  actors: {
    send: sends(desk),
    ask: asks(desk, 'isThere'),
    call: calls(desk),
    hastyAsk: asks(desk, 'isThere', { timeoutMs: '23h' }),
    hastyCall: calls(desk, { timeoutMs: '23h' }),
  },
  *run(tools, { key, event }: { key: string; event: Job }) {
    const step = STEPS[event.name as keyof typeof STEPS]
    if (step === undefined) tools.sendTo(ref('desk', key), event)
    else yield* tools[step]({ key, event })
  },
})

type Change = (runtime: Runtime, key: string) => Promise<unknown>

const open: Change = (runtime, key) => runtime.actor(desk, key).send({ type: 'OPEN' })

/** How each column's condition begins and ends. */
const CONDITIONS: Record<string, readonly [Change, Change]> = {
  suspended: [
    (runtime, key) => {
      broken.add(key)
      return open(runtime, key)
    },
    (runtime, key) => {
      broken.delete(key)
      return runtime.actor(desk, key).retry()
    },
  ],
  quarantined: [
    (runtime, key) => open(runtime, key).then(() => runtime.actor(desk, key).quarantine('a check')),
    (runtime, key) => runtime.actor(desk, key).release(),
  ],
  paused: [(runtime, key) => open(runtime, key).then(() => runtime.pause()), runtime => runtime.resume()],
  'full mailbox': [
    (runtime, key) =>
      Promise.all(
        Array.from({ length: MAILBOX_EVENTS }, () =>
          runtime.actor(desk, key).send({ type: 'JOB', name: '' }),
        ),
      ),
    open,
  ],
}

const [head, _, ...rows] = /^\| sent by .*(\n\|.*)+/m
  .exec(readPage('docs/operate/troubleshooting.md').text)![0]
  .split('\n')
  .map(line =>
    line
      .slice(2, -2)
      .replaceAll(/\[|\]\(.*?\)/g, '')
      .split(' | '),
  )

let postgres: PostgresServer
before(async () => {
  postgres = await startPostgres()
})
after(() => postgres.stop())

async function shop(t: TestContext, mode: string) {
  const { path, remove } = temporaryDirectory()
  let runtime: Runtime | undefined
  t.after(() => runtime?.stop().then(remove))
  const { url: servers } = await serverFor(t)
  const stream = await rawStream(t, servers)
  const outbox = await postgresOutbox(postgres.pool, { table: `outbox_${mode}`, pollMs: 10 })
  const source = streamSource({
    name: 'jobs',
    servers,
    stream: 'ORDERS',
    from: 'start',
    route(message, to) {
      const { key, event } = message.json<{ key: string; event: Job }>()
      to.actor(desk, key).send(event)
    },
  })
  const started = await startRuntime({
    actors: [desk, courier],
    path,
    outbox,
    sources: [source],
    limits: { leaveMsMax: 100 },
    logger: { warn() {}, error() {} },
    ...(mode === 'cluster' && { cluster: { servers, shards: 3 } }),
  })
  runtime = started
  const byCourier = async (key: string, event: Job) => {
    const handle = started.actor(courier, `${key} ${event.name}`)
    await handle.start({ key, event })
    await handle.output()
  }
  /** Each rejects if its sender gets an error. */
  const ways: Record<string, (key: string, event: Job) => Promise<unknown>> = {
    "a client's `send`": (key, event) => started.actor(desk, key).send(event),
    "a client's `ask`": (key, event) => started.actor(desk, key).ask(event),
    "a client's `call`": (key, event) => started.actor(desk, key).call(event),
    ...Object.fromEntries(Object.keys(STEPS).map(name => [name, byCourier])),
    'a batch': async (key, event) => {
      const batch = await started.batch(key, desk, { prefix: key }, { send: event })
      assert.deepEqual(await batch.output(), { matched: 1, applied: 1, skipped: 0, failed: 0 })
    },
    'a source': (key, event) => stream.publish([JSON.stringify({ key, event })]),
    'the outbox': (key, event) =>
      inTransaction(postgres.pool, tx => outbox.in(tx).actor(desk, key).send(event)),
  }
  return { runtime: started, ways }
}

for (const mode of ['embedded', 'cluster'])
  test(`every way to send, to an actor in every condition (${mode})`, async t => {
    const { runtime, ways } = await shop(t, mode)
    const api = apiOf(runtime)
    assert.deepEqual(head!.slice(1), Object.keys(CONDITIONS))
    assert.deepEqual(
      rows.map(([way]) => way),
      [...Object.keys(ways), BACKFILL],
    )

    for (const [index, [condition, [begin, end]]] of Object.entries(CONDITIONS).entries())
      await t.test(condition, async () => {
        const expected = Object.fromEntries(rows.map(row => [row[0]!, row[index + 1]!]))
        const id = `desks${index}`
        const schedule = await runtime.schedule(id, {
          cron: '@yearly',
          start: desk,
          missed: 'last',
          input: {},
        })
        const key = await schedule.trigger()
        const handle = runtime.actor(desk, key)
        await until(() => handle.getSnapshot())
        await begin(runtime, key)
        const taken = async () => (await handle.getSnapshot())!.context.taken
        const counts = async () => ({
          applied: (await taken()).length,
          held: (await api.get({ address: handle.id }))?.quarantine?.held ?? 0,
          queued: (await api.system()).queuedEvents?.count ?? 0,
        })
        const desks = () => runtime.count(desk, { prefix: id })

        await schedule.backfill(new Date('2020-01-01'), new Date('2020-02-01'))
        const found: Record<string, string> = {}
        const refused = new Set<string>()
        const senders: Promise<unknown>[] = []
        for (const [name, send] of Object.entries(ways)) {
          const earlier = await counts()
          senders.push(send(key, { type: 'JOB', name }).catch(() => refused.add(name)))
          // Nothing shows that an event waits, except that it takes effect only afterwards.
          if (expected[name] === 'waits') await senders.at(-1)
          found[name] = await until(async () => {
            const grown = Object.entries(await counts()).find(
              ([what, count]) => count > Object(earlier)[what],
            )
            return refused.has(name)
              ? 'refused'
              : (grown?.[0] ?? (expected[name] === 'waits' ? 'waits' : undefined))
          })
        }
        found[BACKFILL] = (await desks()) === 1 ? 'waits' : 'applied'
        assert.deepEqual(found, expected)
        const waysWith = (...outcomes: string[]) =>
          Object.keys(ways).filter(way => outcomes.includes(found[way]!))
        assert.deepEqual(await taken(), waysWith('applied'))

        await end(runtime, key)
        const accepted = waysWith('applied', 'held', 'queued', 'waits')
        await until(async () => (await taken()).length >= accepted.length || undefined)
        await Promise.all(senders)
        // Two inputs have no order between them.
        const inOrder = (names: string[]) => (condition === 'paused' ? names.toSorted() : names)
        assert.deepEqual(inOrder(await taken()), inOrder(accepted))
        assert.deepEqual([...refused], waysWith('refused'))
        assert.equal((await runtime.stats()).deadLetters, 0)
        await handle.terminate('the test is over')
        await until(async () => (await desks()) === 2 || undefined)
      })
  })
