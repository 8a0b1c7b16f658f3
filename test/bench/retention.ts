/**
 * The retention bench: 1,000 orders a second, each kept for a twelfth of the run after its end (five minutes of `--seconds 3600`).
 * Sixty times it reports the size of the files, memory, latency and CPU, which must stop growing once orders expire.
 */
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { directoryBytes } from '#journal/files/directory.ts'
import { createRuntime, defineMachine } from '#runtime/index.ts'
import type { Bench } from './bench.ts'
import { type Actors, Clients } from './clients.ts'
import { orderMachine } from './order-machine.ts'
import { Latencies, round } from './statistics.ts'

const PER_SECOND = 1_000
const WINDOWS = 60
const RETAINED_WINDOWS = 5

export const retentionBench: Bench = {
  name: 'retention',
  question: 'whether files, memory and latency stay flat when ended orders are removed',
  async *run({ seconds, directory }) {
    const path = join(directory, 'retention')
    const windowMs = Math.ceil((seconds * 1000) / WINDOWS)
    const order = defineMachine({
      machine: orderMachine,
      version: '1',
      retainMs: RETAINED_WINDOWS * windowMs,
    })
    await using runtime = await createRuntime({
      actors: [order],
      path,
      limits: { retentionSweepMs: windowMs },
    })
    const latencies = new Latencies()
    const retained = { actor: (_: unknown, key: string) => runtime.actor(order, key) } as Actors
    const clients = new Clients(retained, latencies)
    const load = clients.open(PER_SECOND)
    try {
      for (let window = 1; window <= WINDOWS; window++) {
        const [cpu, finished] = [process.cpuUsage(), clients.finished]
        latencies.reset()
        await Promise.race([delay(windowMs), load])
        const { user, system } = process.cpuUsage(cpu)
        yield {
          bench: 'retention',
          second: round((window * windowMs) / 1000),
          ordersPerSecond: round(((clients.finished - finished) * 1000) / windowMs),
          actors: await runtime.count(order),
          filesMb: round(directoryBytes(path) / 2 ** 20),
          rssMb: round(process.memoryUsage.rss() / 2 ** 20),
          p50Ms: latencies.percentile(50),
          p99Ms: latencies.percentile(99),
          cpuPercent: round((user + system) / 10 / windowMs),
        }
      }
    } finally {
      clients.end()
      await load
    }
  },
}
