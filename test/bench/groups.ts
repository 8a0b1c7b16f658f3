/** A consumer group with an empty handler, embedded and on a cluster of one member: the rate on a backlog, and the delay of a single event. */
import { join } from 'node:path'
import { Wakeup } from '#actors/util/listeners.ts'
import { createRuntime, defineMachine, type RuntimeOptions } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { newsroom as fixture } from '#test/support/newsroom.ts'
import type { Bench, Line } from './bench.ts'
import { Latencies, round } from './statistics.ts'

const EVENTS = 20_000
const SENT_AT_ONCE = 500
const SINGLE_EVENTS = 300

const newsroom = defineMachine({
  machine: fixture.machine,
  version: '1',
  create: () => undefined,
  retainMs: '1h',
})

export const groupsBench: Bench = {
  name: 'groups',
  question:
    'how many events a consumer group acknowledges a second, and how soon after a send its handler runs',
  async *run({ directory, syncAlways = false }) {
    const server = await startNatsServer({ syncAlways })
    try {
      for (const concurrency of [16, 128]) {
        const cluster = { servers: server.url, name: `groups${concurrency}`, shards: 4 }
        yield await measure({ path: join(directory, `embedded${concurrency}`) }, concurrency)
        yield {
          ...(await measure({ path: join(directory, cluster.name), cluster }, concurrency)),
          syncAlways,
        }
      }
    } finally {
      await server.stop()
    }
  },
}

async function measure(options: Omit<RuntimeOptions, 'actors'>, concurrency: number): Promise<Line> {
  await using runtime = await createRuntime({ ...options, actors: [newsroom] })
  const publish = (key: string, n: number) =>
    runtime.actor(newsroom, key).send({ type: 'PUBLISH', news: [{ type: 'story', n }] })
  const group = await runtime.consumerGroup('readers', newsroom)
  for (let sent = 0; sent < EVENTS; sent += SENT_AT_ONCE)
    await Promise.all(Array.from({ length: SENT_AT_ONCE }, (_, n) => publish(`${sent + n}`, n)))
  const wakeup = new Wakeup()
  let handled = 0
  const [began, cpuBefore] = [performance.now(), process.cpuUsage()]
  group.consume(() => ++handled >= EVENTS && wakeup.notify(), { concurrency })
  await wakeup.wait()
  const [ms, cpu] = [performance.now() - began, process.cpuUsage(cpuBefore)]
  const delays = new Latencies()
  for (let n = 0; n < SINGLE_EVENTS; n++) {
    const sentAt = performance.now()
    await Promise.all([wakeup.wait(), publish(`${n}`, n)])
    delays.note(performance.now() - sentAt)
  }
  return {
    bench: 'groups',
    runtime: options.cluster === undefined ? 'embedded' : 'cluster',
    concurrency,
    eventsPerSecond: round((1_000 * EVENTS) / ms),
    cpuPerEventUs: round((cpu.user + cpu.system) / EVENTS),
    delayP50Ms: delays.percentile(50),
    delayP99Ms: delays.percentile(99),
  }
}
