/** Spans hide what `redact` names, also in a worker that may only work. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace'
import { createWorker } from '#runtime/addons/worker/create-worker.ts'
import { activity, createRuntime, defineWorkflow, NonRetryableError } from '#runtime/index.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { memberLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const charge = activity(
  async ({ input }: { input: { card: string } }) => {
    throw new NonRetryableError(`refused: ${JSON.stringify(input)}`)
  },
  { queue: 'bank' },
)
const order = defineWorkflow({
  type: 'order',
  version: '1',
  actors: { charge },
  *run({ charge }, input: { card: string }) {
    yield* charge(input)
  },
})

for (const where of ['the runtime', 'a worker', 'a worker of a cluster'])
  test(`the error of an activity in ${where} is redacted in all spans`, async t => {
    const exporter = new InMemorySpanExporter()
    const provider = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] })
    const common = { tracing: provider.getTracer('shop'), logger: listeningLogger() }
    const { path, remove } = temporaryDirectory()
    t.after(remove)
    const hasWorker = where !== 'the runtime'
    await using runtime = await createRuntime({
      ...common,
      actors: [order],
      path,
      cluster: where.endsWith('cluster') ? { servers: (await serverFor(t)).url, shards: 2 } : undefined,
      limits: { ...memberLimits, leaveMsMax: 100 },
      queues: { bank: { elsewhere: hasWorker } },
      redact: ['card'],
      authorize: (_, { role }) => role === 'work' && 'worker',
    })
    const server = createServer(runtime.handler).listen(0, '127.0.0.1')
    t.after(() => server.close().closeAllConnections())
    await once(server, 'listening')
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    await using _worker = hasWorker
      ? await createWorker({ ...common, url, queue: 'bank', activities: { charge } })
      : undefined

    await runtime.actor(order, 'o-1').start({ card: 'opensesame' })
    await assert.rejects(runtime.actor(order, 'o-1').output(), /opensesame/)
    for (const name of ['run order/charge', 'apply order/$result']) {
      const { status } = await until(() => exporter.getFinishedSpans().find(span => span.name === name))
      assert.equal(status.message, 'refused: {"card":"[redacted]"}')
    }
    for (const { name, status, attributes, events } of exporter.getFinishedSpans())
      assert.doesNotMatch(JSON.stringify([name, status, attributes, events]), /opensesame/)
  })
