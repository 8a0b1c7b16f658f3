/**
 * Downtime changes no outcome. Orders get payments before and after their deadlines while their runtime is away. The judge is a twin in
 * virtual time that is never down, and gets each payment at the time at which it was really stored. So a slow machine changes which
 * payments are late, but no verdict.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import * as fc from 'fast-check'
import { type Client, connect, type Runtime } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { emptyDatabase } from '#test/ledger/database.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { isSoak } from '#test/support/effort.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { inTransaction, type PostgresServer, startPostgres } from '#test/support/postgres.ts'
import { apiOf, rawStream, sourceIs } from '#test/support/source-fixture.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { ended, until } from '#test/support/until.ts'
import { actors, logger, openShop, type Paid, type Setting, TILLS } from './shop.ts'

type Input = 'source' | 'outbox' | 'commands'
type Absence = 'stopped' | 'killed' | 'paused' | 'moved' | 'restored' | 'restored to a directory'

interface Order {
  readonly kind: number
  readonly key: string
  readonly input: Input
  readonly deadline: number
}

interface Payment {
  readonly order: Order
  readonly event: Paid
  readonly at: number
}

/** The numbers of the payments that each order has taken. */
type Outcomes = Record<string, number[]>

const SPAN_MS = 1_000
/** At least one for each kind of order and each input. */
const ORDERS = isSoak ? 30 : 15

let postgres: PostgresServer
before(async () => {
  postgres = await startPostgres()
})
after(() => postgres.stop())

const reach = (time: number) => until(() => Date.now() > time || undefined)
const handleOf = (client: Pick<Client, 'actor'>, { kind, key }: Order) => client.actor(actors[kind]!, key)

async function fixture(t: TestContext) {
  const directory = temporaryDirectory()
  const ends: (() => Promise<unknown>)[] = []
  t.after(async () => {
    for (const end of ends.reverse()) await end()
    directory.remove()
  })
  const server = await serverFor(t)
  const { js, streams } = await rawStream(t, server.url)
  const { pool, outbox } = await emptyDatabase(postgres.pool)

  /** Resolves with the time at which the payment was stored. */
  async function store({ order: { kind, key, input, deadline }, event }: Payment): Promise<number> {
    if (input === 'outbox')
      return inTransaction(pool, async transaction => {
        await outbox.in(transaction).actor(actors[kind]!, key).send(event)
        const writtenBy = Date.now() + 2
        // A relay knows the age of a row only to within the duration of its query, so a late row is made clearly late.
        if (writtenBy >= deadline)
          await transaction.query(`UPDATE perdure_outbox SET created_at = now() + '1h' WHERE id = lastval()`)
        return writtenBy
      })
    const { stream, seq } = await (input === 'source'
      ? js.publish('orders.paid', JSON.stringify({ kind, key, event }))
      : js.publish(`perdure.cmd.${actors[kind]!.type}.${key}`, JSON.stringify(event)))
    // A running member may have removed the command already.
    return (await streams.getMessage(stream, { seq }))?.time.getTime() ?? Date.now()
  }

  async function open(setting: Setting, catchUpMsMax?: number): Promise<Runtime> {
    const runtime = await openShop(setting, outbox, catchUpMsMax)
    ends.push(() => runtime.stop())
    return runtime
  }

  /** A client of a runtime, and a function that stops or kills the runtime. */
  async function run(setting: Setting, isKilled: boolean): Promise<[Client, () => Promise<unknown>]> {
    if (!isKilled) return open(setting).then(runtime => [runtime, () => runtime.stop()])
    const program = new URL('./shop-program.ts', import.meta.url)
    const child = await ChildProgram.start(program, [JSON.stringify(setting)], { env: postgres.env })
    ends.push(() => child.end())
    const { cluster, servers, path } = setting
    const client = await connect({
      actors,
      logger,
      limits: testLimits,
      ...(cluster ? { servers } : { path }),
    })
    ends.push(() => client.close())
    return [client, () => child.end()]
  }

  return { server, outbox, store, open, run, at: (name: string) => join(directory.path, name) }
}

/** Deadlines lie within `SPAN_MS` after `from`. Payments before `from` are made while the runtime still runs. */
async function draw(seed: number, inputs: readonly Input[], from: number) {
  const offset = (min: number, max: number) => fc.noBias(fc.integer({ min, max }))
  const times = fc.array(offset(-SPAN_MS / 5, SPAN_MS * 1.2), { minLength: 1, maxLength: 4 })
  const drawn = await fc.sample(fc.tuple(offset(1, SPAN_MS), times), { seed, numRuns: ORDERS })
  const orders = drawn.map(([ms], index): Order => {
    const input = inputs[Math.floor(index / actors.length) % inputs.length]!
    return { kind: index % actors.length, key: `${input}-${index}-${from}`, input, deadline: from + ms }
  })
  const payments = orders.flatMap((order, index) =>
    drawn[index]![1].map((ms, n): Payment => ({ order, event: { type: 'PAID', n }, at: from + ms })),
  )
  return { orders, payments: payments.sort((a, b) => a.at - b.at) }
}

async function outcomes(client: Pick<Client, 'actor'>, orders: readonly Order[]): Promise<Outcomes> {
  const entries = orders.map(async order => [order.key, await handleOf(client, order).output()])
  return Object.fromEntries(await ended(Promise.all(entries)))
}

async function outcomesOfTwin(orders: readonly Order[], stored: readonly Payment[]): Promise<Outcomes> {
  let now = Math.min(stored[0]!.at, ...orders.map(({ deadline }) => deadline)) - SPAN_MS
  const twin = await createTestRuntime({ actors, logger, now: new Date(now).toISOString() })
  try {
    for (const order of orders) await handleOf(twin, order).start(order.deadline)
    for (const { order, event, at } of stored.toSorted((a, b) => a.at - b.at)) {
      await twin.advance(at - now)
      now = at
      const handle = handleOf(twin, order)
      if ((await handle.getSnapshot())?.status === 'active') await handle.send(event)
    }
    await twin.advance('1d')
    return await outcomes(twin, orders)
  } finally {
    await twin.stop()
  }
}

async function compare(t: TestContext, isCluster: boolean, absence: Absence, seed: number): Promise<void> {
  const { server, outbox, store, open, run, at } = await fixture(t)
  const servers = server.url
  const setting: Setting = { path: at('data'), servers, cluster: isCluster ? 'perdure' : undefined }
  const inputs: Input[] = ['source', 'outbox', ...(isCluster ? ['commands' as const] : [])]

  /** Starts orders, and takes the runtime away before their first deadline. If that takes too long, it tries with later deadlines. */
  async function leave(
    leadMs: number,
  ): Promise<Awaited<ReturnType<typeof draw>> & { client: Client; stored: Payment[] }> {
    const [client, end] = await run(setting, absence === 'killed')
    await sourceIs(client, { lag: 0 })
    const from = Date.now() + leadMs
    const { orders, payments } = await draw(seed, inputs, from)
    await Promise.all(orders.map(order => handleOf(client, order).start(order.deadline)))
    // A child starts after its parent's reply. If a kill came between, its `after` would begin only after the downtime.
    for (const { kind, key } of orders) {
      const { type } = actors[kind]!
      if (type in TILLS)
        await until(
          async () =>
            (await apiOf(client).why({ address: `${type}/${key}/${TILLS[type]}` })) ??
            (Date.now() >= from || undefined),
        )
    }
    const stored: Payment[] = []
    for (const payment of payments)
      if (payment.at < from) stored.push({ ...payment, at: await store(payment) })
    await (absence === 'paused' ? client.pause() : end())
    if (Date.now() < from) return { orders, payments: payments.slice(stored.length), client, stored }
    if (absence === 'paused') await client.resume().then(end)
    return leave(2 * (Date.now() - from + leadMs))
  }

  /** Follows the manual, but does not pause a cluster's copy. The original runs on after its backup, so the copy needs the delivered rows again. */
  async function restore(orders: readonly Order[]): Promise<Client> {
    await perdure(
      undefined,
      'backup',
      at('backup'),
      ...(isCluster ? ['--nats', servers] : ['--path', setting.path]),
    )
    const original = await open(setting)
    await outcomes(original, orders)
    await original.stop()
    const cluster = isCluster && absence === 'restored' ? 'copy' : undefined
    const target = cluster ? ['--nats', servers, '--cluster-name', cluster] : [at('copy')]
    const { stdout, stderr } = await perdure(undefined, 'restore', at('backup'), ...target)
    const [, since] =
      /outbox\.redeliver\(\{ since: new Date\('(.+)'\) \}\)/.exec(stdout) ?? assert.fail(stderr)
    assert.ok(Date.parse(since!) > orders[0]!.deadline - 24 * 3_600_000, since)
    await outbox.redeliver({ since: new Date(since!) })
    const copy = await open({ path: at('copy'), servers, cluster })
    await sourceIs(copy, { state: 'waiting' })
    await apiOf(copy).resumeSource({ name: 'payments' })
    await copy.resume()
    return copy
  }

  const { orders, payments, client, stored } = await leave(2 * SPAN_MS)
  for (const payment of payments) {
    await reach(payment.at)
    stored.push({ ...payment, at: await store(payment) })
  }
  await reach(Math.max(...orders.map(({ deadline }) => deadline)) + ((seed * 97) % SPAN_MS))
  let back = client
  if (absence === 'paused') await client.resume()
  else if (absence.startsWith('restored')) back = await restore(orders)
  else if (absence !== 'moved') back = await open(setting)
  else [back] = await Promise.all([open({ ...setting, path: at('b') }), open({ ...setting, path: at('c') })])
  const [found, expected] = [await outcomes(back, orders), await outcomesOfTwin(orders, stored)]
  // A paused cluster applies its commands while no timer fires, so a late one may win too. Those in time must still come first.
  const wasPaused = absence === 'paused' || (isCluster && absence.startsWith('restored'))
  for (const { key, input } of orders)
    if (wasPaused && input === 'commands') found[key] = found[key]!.slice(0, expected[key]!.length)
  assert.deepEqual(found, expected)
}

const OF_BOTH = ['stopped', 'killed', 'paused', 'restored'] as const
const CASES = [
  ...OF_BOTH.map(absence => [false, absence] as const),
  ...([...OF_BOTH, 'moved', 'restored to a directory'] as const).map(absence => [true, absence] as const),
]

/** Outside a soak, each absence runs on one kind of host, and a restore on both. */
const ONLY_IN_SOAK = ['runtime stopped', 'runtime paused', 'cluster killed']

for (let seed = 0; seed < CASES.length * (isSoak ? 10 : 1); seed++) {
  const [isCluster, absence] = CASES[seed % CASES.length]!
  const host = isCluster ? 'cluster' : 'runtime'
  if (!isSoak && ONLY_IN_SOAK.includes(`${host} ${absence}`)) continue
  test(`orders end as their twins do in a ${host} that is ${absence} (seed ${seed})`, t =>
    compare(t, isCluster, absence, seed))
}

test('with a source that cannot be reached, a runtime serves, says why its timers wait, and fires them after the bound', async t => {
  const { server, open, at } = await fixture(t)
  const setting = { path: at('data'), servers: server.url, cluster: undefined }
  const order: Order = { kind: 0, key: 'a', input: 'source', deadline: 1 }
  await server.stop()
  const waiting = await open(setting)
  await handleOf(waiting, order).start(order.deadline)
  await until(async () => (await apiOf(waiting).system()).catchingUp?.[0]?.inputs.length === 1 || undefined)
  const why = await perdure(setting.path, 'why', 'order/a')
  assert.match(why.stdout, /has a due timer that waits for the source 'payments' to be read, at most until/)
  const doctor = await perdure(setting.path, 'doctor')
  assert.match(doctor.stdout, /timers.*they have waited since \S+ for the source 'payments' to be read/)
  assert.match(await waiting.metrics(), /^perdure_shards_catching_up 1$/m)
  await assert.rejects(
    handleOf(waiting, { ...order, key: 'unknown' }).send({ type: 'PAID', n: 0 }),
    /If its start is in the outbox, send this through the outbox too/,
  )
  await waiting.stop()
  const bounded = await open(setting, 200)
  assert.deepEqual(await outcomes(bounded, [order]), { a: [] })
  assert.match(await bounded.metrics(), /^perdure_shards_catching_up 0$/m)
})
