/** Takes generated values of every storable kind through the interfaces of a runtime, and through a restart. */
import assert from 'node:assert/strict'
import { DatabaseSync } from 'node:sqlite'
import * as fc from 'fast-check'
import { encode, toEventJson, toJson, toReplyJson } from '#actors/codec/codec.ts'
import { fromTaggedJson } from '#actors/codec/tagged-json.ts'
import { temporalTypeOf } from '#actors/util/temporal.ts'
import { createClient } from '#runtime/addons/web/client.ts'
import { CONSOLE_JSON } from '#runtime/api/http/paths.ts'
import { type Client, connect, defineStore, defineWorkflow, NonRetryableError, step } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { anyValue } from './any-value.ts'
import { runs } from './effort.ts'
import { temporaryDirectory } from './journal-files.ts'
import { startRuntime } from './members.ts'
import { memberLimits, TIMEOUT_MS } from './timeouts.ts'

const YEARS_NS = 200n * 365n * 86_400n * 10n ** 9n
const zoned = fc
  .tuple(
    fc.bigInt(-YEARS_NS, YEARS_NS),
    fc.constantFrom('UTC', 'Europe/Berlin', 'Africa/Monrovia', '+05:30'),
    fc.constantFrom('iso8601', 'gregory', 'hebrew'),
  )
  .map(([nanoseconds, zone, calendar]) => new Temporal.ZonedDateTime(nanoseconds, zone, calendar))

/** One value of each of Temporal's types, a `Float16Array`, and a value of any other kinds. */
const everyKind = fc
  .tuple(zoned, fc.integer({ min: -999, max: 999 }), anyValue)
  .map(([time, count, other]) => ({
    time,
    instant: time.toInstant(),
    day: time.toPlainDate(),
    dayAndTime: time.toPlainDateTime(),
    clock: time.toPlainTime(),
    month: time.toPlainDate().toPlainYearMonth(),
    birthday: time.toPlainDate().toPlainMonthDay(),
    durations: new Set([Temporal.Duration.from({ months: count, hours: count, nanoseconds: count })]),
    embedding: new Float16Array([count / 8]),
    other,
  }))

type Value = typeof everyKind extends fc.Arbitrary<infer Generated> ? Generated : never

const box = defineStore({
  type: 'box',
  version: '1',
  store: {
    context: (input: Value) => ({ input, sent: undefined as Value | undefined }),
    on: {
      KEEP: (context, { value }: { value: Value }, enqueue) => {
        Object(enqueue.emit).KEPT({ value })
        return { ...context, sent: value }
      },
    },
  },
  attributes: ({ context: { input } }) => ({ instant: input.instant, time: input.time, day: input.day }),
})

/** Gets its input back as a step's result, and a part of it as the field of an error. */
const echo = defineWorkflow({
  type: 'echo',
  version: '1',
  *run({ receive }, value: Value) {
    const result = yield* step('echo', async () => value)
    try {
      yield* step('fail', () =>
        Promise.reject(Object.assign(new NonRetryableError('no'), { on: value.time })),
      )
    } catch (error) {
      yield* receive('END' as never)
      return { ...result, time: Object(error).on }
    }
  },
})

/** `deepStrictEqual` cannot see into a Temporal value, whereas equal bytes mean equal values. */
function assertSame(found: unknown, expected: unknown, where: string): void {
  assert.equal(toJson(found), toJson(expected), where)
  assert.deepEqual(encode(found), encode(expected), where)
}

/** @param servers with these, the runtime is the member of a cluster, and its client connects through NATS */
export async function checkStoredValues(servers?: string): Promise<void> {
  const values = await fc.sample(everyKind, { numRuns: runs(200), seed: 1 })
  const { path, remove } = temporaryDirectory()
  const limits = { ...memberLimits, leaveMsMax: 100 }
  const options = { actors: [box, echo], authorize: () => true, limits, logger: { warn() {}, error() {} } }
  const open = async () => {
    const runtime = await startRuntime({
      ...options,
      path,
      ...(servers && { cluster: { servers, shards: 1 } }),
    })
    const client = await connect({ ...options, ...(servers ? { servers } : { path }) })
    const web = createClient<[typeof box, typeof echo]>({
      url: 'http://localhost',
      timeoutMs: TIMEOUT_MS,
      fetch: (url, init) => runtime.fetch(new Request(url, init)),
    })
    return { runtime, client, web, close: () => client.close().then(() => runtime.stop()) }
  }
  let opened = await open()
  try {
    for (const [index, value] of values.entries()) {
      const { runtime, client, web } = opened
      await client.actor(box, `b${index}`).start(value)
      // The web client can send only those references to actors that it has received.
      const { input } = (await web.actor('box', `b${index}`).getSnapshot())!.context
      await web.actor('box', `b${index}`).send({ type: 'KEEP', value: input })
      await runtime.actor(echo, `e${index}`).start(value)
    }
    await opened.close()
    if (servers === undefined) {
      assertInViews(path, values)
      await assertExported(path, values)
    }
    opened = await open()
    for (const [index, value] of values.entries()) {
      const { runtime, client, web } = opened
      const context = { input: value, sent: value }
      assertSame((await runtime.actor(box, `b${index}`).getSnapshot())?.context, context, 'runtime')
      assertSame((await client.actor(box, `b${index}`).getSnapshot())?.context, context, 'client')
      assertSame((await web.actor('box', `b${index}`).getSnapshot())?.context, context, 'web client')
      await client.actor(echo, `e${index}`).send({ type: 'END' } as never)
      assertSame(await client.actor(echo, `e${index}`).output(), value, 'result and error')
      await assertPublished(client, `b${index}`, value)
      await assertPlainJson(runtime, `b${index}`, value)
      await assertInConsole(runtime, `b${index}`, value)
    }
    for (const through of [opened.runtime, opened.client]) await assertListed(through, values)
    await assertPagedAsJson(opened.runtime, values)
  } finally {
    await opened.close().finally(remove)
  }
}

/** A cluster publishes JSON, which has no undefined. So the events are compared in that form. */
async function assertPublished(client: Client, key: string, value: Value): Promise<void> {
  for await (const { event } of client.actor(box, key).events({ after: '0' })) {
    const published = Object(event).value as Value
    assert.equal(temporalTypeOf(published.time), 'ZonedDateTime')
    return assertSame(JSON.parse(toEventJson(published)), JSON.parse(toEventJson(value)), 'published event')
  }
}

async function assertPlainJson(runtime: Client, key: string, value: Value): Promise<void> {
  const response = await runtime.fetch(new Request(`http://localhost/actors/box/${key}`))
  const { sent } = Object(await response.json()).actor.context
  assert.deepEqual(sent, JSON.parse(toReplyJson(value)))
  assert.deepEqual([sent.time, sent.day], [String(value.time), String(value.day)])
}

/** The console fills its forms with what it has read, and sends that back as tagged JSON. */
async function assertInConsole(runtime: Client, key: string, value: Value): Promise<void> {
  const request = new Request(`http://localhost/actors/box/${key}`, { headers: { accept: CONSOLE_JSON } })
  const { sent } = Object(await (await runtime.fetch(request)).json()).actor.context
  const sentBack = fromTaggedJson(JSON.stringify(sent)) as Value
  // As in all plain JSON, other values lose their undefined fields.
  assertSame({ ...sentBack, other: undefined }, { ...value, other: undefined }, 'console')
}

async function assertExported(path: string, values: readonly Value[]): Promise<void> {
  const { stdout } = await perdure(path, 'export', 'box')
  const lines = stdout
    .trimEnd()
    .split('\n')
    .map(line => JSON.parse(line))
  for (const [index, value] of values.entries()) {
    const { payload } = lines.find(({ id, type }) => id === `box/b${index}` && type === 'KEEP')
    assert.deepEqual(payload.value, JSON.parse(toReplyJson(value)))
  }
}

async function assertListed(client: Client, values: readonly Value[]): Promise<void> {
  const sorted = values.toSorted((a, b) => Temporal.Instant.compare(a.instant, b.instant))
  const middle = sorted[sorted.length >> 1]!
  const inMs = ({ instant }: Value) => instant.epochMilliseconds
  const later = sorted.filter(value => inMs(value) >= inMs(middle))
  const listed = await Array.fromAsync(
    client.list(box, { where: { time: { gte: middle.time } }, orderBy: 'instant' }),
  )
  const instants = listed.map(({ attributes }) => attributes?.instant as Temporal.Instant)
  assert.deepEqual(
    instants.map(instant => instant.epochMilliseconds),
    later.map(inMs),
  )
  assert.deepEqual(instants.map(String).sort(), later.map(({ instant }) => String(instant)).sort())
  const sameDay = values.filter(({ day }) => Temporal.PlainDate.compare(day, middle.day) === 0)
  assert.equal(await client.count(box, { where: { day: middle.day } }), sameDay.length)
}

/** A client of plain JSON copies a listed value into `after` and `where`. */
async function assertPagedAsJson(runtime: Client, values: readonly Value[]): Promise<void> {
  const first = async (query: Record<string, string>) => {
    const search = new URLSearchParams({ type: 'box', orderBy: 'time', limit: '1', ...query })
    const response = await runtime.fetch(new Request(`http://localhost/actors?${search}`))
    return Object(await response.json()).actors[0]
  }
  let actor = await first({})
  for (const _ of values) {
    const { time } = actor.attributes
    assert.equal((await first({ where: JSON.stringify({ time }) }))?.attributes.time, time)
    actor = await first({ after: `${actor.id},${JSON.stringify(time)}` })
  }
  assert.equal(actor, undefined)
}

function assertInViews(path: string, values: readonly Value[]): void {
  using journal = new DatabaseSync(`${path}/journal.db`, { readOnly: true })
  const sent = journal.prepare("SELECT event -> '$.value' AS json FROM history WHERE address = ? AND seq = 2")
  const day = journal.prepare(`SELECT attributes ->> '$.day."$date"' AS day FROM actors WHERE address = ?`)
  for (const [index, value] of values.entries()) {
    assert.deepEqual(JSON.parse(String(sent.get(`box/b${index}`)?.json)), JSON.parse(toJson(value)))
    assert.equal(day.get(`box/b${index}`)?.day, value.day.toString({ calendarName: 'never' }))
  }
}
