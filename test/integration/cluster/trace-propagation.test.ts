/** The span and the baggage of a client reach activities in other processes, embedded and in a cluster. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { context, propagation, trace } from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace'
import { activity, connect, createWorker, defineWorkflow } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'
import { startRuntime } from '#test/support/members.ts'
import { memberLimits, TIMEOUT_MS } from '#test/support/timeouts.ts'

const server = await startNatsServer()
after(() => server.stop())
const exporter = new InMemorySpanExporter()
const tracer = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }).getTracer(
  'test',
)
context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
after(() => context.disable())

async function look({ attempt }: { attempt: number }) {
  if (attempt === 1) throw Object.assign(new Error('busy'), { code: 'EBUSY' })
  const members = propagation.getActiveBaggage()?.getAllEntries() ?? []
  return [trace.getActiveSpan()?.spanContext().traceId, members.map(([name, { value }]) => [name, value])]
}
const retry = { initialMs: 1 }
const actors = { onWorker: activity(look, { queue: 'q', retry }), here: activity(look, { retry }) }
const job = defineWorkflow({
  type: 'job',
  version: '1',
  actors,
  *run({ onWorker, here }) {
    return [yield* onWorker(), yield* here()]
  },
})

async function runJob(t: TestContext, name: string, isCluster: boolean, isTracing: boolean) {
  exporter.reset()
  const path = mkdtempSync(join(tmpdir(), 'perdure-trace-'))
  t.after(() => rmSync(path, { recursive: true, maxRetries: 20 }))
  const cluster = { servers: server.url, name }
  const common = { limits: { ...memberLimits, queueRefreshMs: 100 }, logger: listeningLogger() }
  await using _runtime = await tracer.startActiveSpan('boot', () =>
    startRuntime({
      ...common,
      actors: [job],
      path,
      tracing: isTracing && tracer,
      queues: 'elsewhere',
      ...(isCluster && { cluster: { ...cluster, shards: 1 } }),
    }),
  )
  const target = { ...common, ...(isCluster ? cluster : { path }) }
  await using _worker = await createWorker({
    ...target,
    queue: 'q',
    activities: { onWorker: actors.onWorker },
    tracing: tracer,
    leaseMs: TIMEOUT_MS,
  })
  await using client = await connect({ ...target, actors: [job] })
  const span = tracer.startSpan('request')
  const baggage = propagation.createBaggage({
    tenant: { value: 'ä, b=c;' },
    huge: { value: 'x'.repeat(3_000) },
  })
  const handle = client.actor(job, 'j')
  await context.with(propagation.setBaggage(trace.setSpan(context.active(), span), baggage), () =>
    handle.start(),
  )
  return { traceId: span.spanContext().traceId, output: await handle.output() }
}

for (const isCluster of [false, true]) {
  const where = isCluster ? 'in a cluster' : 'embedded'
  test(`the trace and baggage of a client reach a worker and the activity after it, ${where}`, async t => {
    const { traceId, output } = await runJob(t, 'traced', isCluster, true)
    const expected = [traceId, [['tenant', 'ä, b=c;']]]
    assert.deepEqual(output, [expected, expected])
    const failed = exporter.getFinishedSpans().filter(span => 'error.type' in span.attributes)
    assert.deepEqual(
      failed.map(({ name, attributes }) => [name, attributes['error.type']]),
      [
        ['run job/onWorker', 'EBUSY'],
        ['run job/here', 'EBUSY'],
      ],
    )
  })
}

test('a cluster that does not trace keeps no baggage', async t => {
  const { traceId, output } = await runJob(t, 'untraced', true, false)
  assert.deepEqual(output[0], [traceId, []])
})
