/** The commands of a source continue the trace of their message's publisher. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { headers } from '@nats-io/transport-node'
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace'
import { encodedLength } from '#actors/codec/codec.ts'
import { sourceOptions, streamSource } from '#runtime/addons/source/definition.ts'
import { type RoutedCommand, Router } from '#runtime/addons/source/router.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import type { Runtime } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { add, itemsOf, lettersOf, list, OWNER } from '#test/support/outbox-actors.ts'
import { rawStream, sourceIs } from '#test/support/source-fixture.ts'
import { untilEqual } from '#test/support/until.ts'

const TRACE = '4bf92f3577b34da6a3ce929d0e0e4736'
const SPAN = '00f067aa0ba902b7'
const TRACEPARENT = `00-${TRACE}-${SPAN}-01`
/** Of two shards, each has one of these actors. */
const KEYS = ['a', 'b']

async function setUp(t: TestContext, members = 0) {
  const directory = temporaryDirectory()
  const runtimes: Runtime[] = []
  t.after(async () => {
    await Promise.all(runtimes.map(runtime => runtime.stop()))
    directory.remove()
  })
  const { url: servers } = await serverFor(t)
  const { js } = await rawStream(t, servers)
  const exporter = new InMemorySpanExporter()
  const provider = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] })
  const source = streamSource({
    name: 'orders',
    stream: 'ORDERS',
    servers,
    route(message, to) {
      for (const key of KEYS)
        to.actor(list, key).send(add(message.json()), { start: OWNER, id: message.string() })
    },
  })
  for (let index = 0; index < Math.max(1, members); index++)
    runtimes.push(
      await startRuntime({
        actors: [list],
        path: join(directory.path, `${index}`),
        sources: [source],
        tracing: provider.getTracer('test'),
        ...(members > 0 && { cluster: { servers, shards: 2 } }),
      }),
    )
  const runtime = runtimes[0]!
  async function publish(body: string, fields: Record<string, string>): Promise<void> {
    const sent = headers()
    for (const [name, value] of Object.entries(fields)) sent.set(name, value)
    const { seq } = await js.publish('orders.raw', body, { headers: sent })
    await sourceIs(runtime, { sequence: seq })
  }
  /** The actors that have applied an event in a span directly below the publisher's. */
  const tracedActors = () =>
    exporter
      .getFinishedSpans()
      .filter(span => span.spanContext().traceId === TRACE && span.parentSpanContext?.spanId === SPAN)
      .filter(span => /^apply list\/[^$]/.test(span.name))
      .map(span => span.attributes['perdure.actor.id'])
      .sort()
  return { runtime, source, publish, tracedActors }
}

async function tracesOf(runtime: Runtime): Promise<(string | undefined)[]> {
  const traces = []
  for await (const { command } of runtime.actor(list, 'a').history())
    if (command.kind === 'message') traces.push(command.trace)
  return traces
}

for (const [host, members] of Object.entries({ embedded: 0, 'on two members': 2 }))
  test(`each command of a message has a span below the publisher's, ${host}`, async t => {
    const { publish, tracedActors } = await setUp(t, members)
    await publish('1', { traceparent: TRACEPARENT })
    await untilEqual(tracedActors, ['list/a', 'list/b'])
  })

test('the names of the headers may have any case, and baggage and invalid headers are not stored', async t => {
  const { runtime, publish } = await setUp(t)
  await publish('1', { Traceparent: TRACEPARENT, Tracestate: 'vendor=1', baggage: 'secret=1' })
  await publish('2', { traceparent: TRACEPARENT, tracestate: `vendor=${'x'.repeat(600)}` })
  await publish('3', { traceparent: 'x'.repeat(10_000) })
  const [first, second, third] = await tracesOf(runtime)
  assert.match(first!, new RegExp(`^00-${TRACE}-\\w{16}-01 vendor=1$`))
  assert.match(second!, new RegExp(`^00-${TRACE}-\\w{16}-01$`))
  assert.equal(third, undefined)
})

test('a fact that is published again in another trace is still a repeat', async t => {
  const { runtime, publish } = await setUp(t)
  await publish('1', { traceparent: TRACEPARENT })
  await publish('1', { traceparent: `00-${'1'.repeat(32)}-${SPAN}-01` })
  assert.deepEqual(await itemsOf(runtime, 'a'), [1])
  assert.deepEqual(await lettersOf(runtime), [])
})

test('a command that fits a message between shards only without its trace is sent without it', async t => {
  const { runtime, source } = await setUp(t)
  const message = {
    subject: 'orders.raw',
    sequence: 1,
    time: '1800000000000000000',
    headers: { traceparent: TRACEPARENT },
    data: Buffer.from('1'),
  }
  async function routeWithin(bytesMax: number): Promise<RoutedCommand> {
    const router = new Router(source[sourceOptions], (runtime as EmbeddedRuntime).service, bytesMax)
    return (await router.route(message))[0]!
  }
  const { bytes, command } = await routeWithin(Number.POSITIVE_INFINITY)
  assert.equal(command.trace, TRACEPARENT)
  assert.ok(encodedLength(command) <= bytes)
  const tight = await routeWithin(bytes - 1)
  assert.deepEqual(
    [tight.command.kind, tight.command.trace, tight.refusal],
    ['message', undefined, undefined],
  )
})
