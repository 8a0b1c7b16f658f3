/**
 * The order bench: complete, durable orders on SQLite with real files and real syncs, through the public API.
 *
 * There are three loads. `full` keeps `--orders` in flight. `steady` is an open load at a share of the rate that `full`
 * reached. `thousand` is an open load of a thousand orders a second. Rates are medians of windows. Latencies are for
 * start and DELIVERED, from the call (or its scheduled time) until the command is applied and durable.
 *
 * The backlog, sampled at the start and after each window, is the orders begun and not ended. It is flat by
 * construction under `full`, and under the other loads only if the runtime keeps up. `floorPerSecond` is the order rate
 * that the journal alone would allow (floor.ts): entries a second divided by the commands of an order. A commit is one
 * sync; `fsyncsPerSecond` omits the syncs of checkpoints and of the high-water mark, one in several hundred.
 */

import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { createRuntime } from '#runtime/index.ts'
import type { Bench, BenchOptions, Line } from './bench.ts'
import { Clients } from './clients.ts'
import { fill } from './fill.ts'
import { type Floor, floorOf } from './floor.ts'
import { commandsPerOrder, order, orderOf } from './order-machine.ts'
import { Latencies, median, round } from './statistics.ts'
import { type Steady, steady } from './steady.ts'

/** The default number of orders in flight. */
const ORDERS = 256
/** With `--actors`, all loads run on this journal, which has that many orders at first. */
const FILLED = 'filled'
/** The steady load's rate as a share of the full load's, and its duration as a share of `--seconds`. */
const STEADY = { ofFull: 0.7, ofSeconds: 0.5 }
const THOUSAND = { perSecond: 1_000, ofSeconds: 0.25 }
/** Extra backlog that a pause on a slow machine may cause, and that does not count as growth. */
const BACKLOG_SLACK = 20
/** How much larger the backlog may be at the end than at the start and still be called flat. */
const FLAT_FACTOR = 1.5

interface Measured {
  readonly steady: Steady
  /** On disk, once the journal is closed. */
  readonly bytesPerOrder: number
}

export const orderBench: Bench = {
  name: 'order',
  question:
    'how many durable orders with four activities each complete per second, and how soon a command is applied',
  async *run(options) {
    const { orders = ORDERS, actors, directory, progress } = options
    if (actors !== undefined)
      await fill(join(directory, FILLED), 0, actors, share => progress(`order: ${share}`))
    options.progress(`order: ${orders} in flight for ${options.seconds} s`)
    const full = await measure(options, 'full', clients => clients.closed(orders), options.seconds)
    const floor = await floorOf(full.steady.commits, join(options.directory, 'floor'))
    yield lineOf('full', full, floor)
    const perSecond = Math.max(1, Math.round(full.steady.ordersPerSecond * STEADY.ofFull))
    for (const paced of [
      { load: 'steady', ...STEADY, perSecond },
      { load: 'thousand', ...THOUSAND },
    ]) {
      const seconds = Math.max(2, options.seconds * paced.ofSeconds)
      options.progress(`order: ${paced.perSecond} a second for ${seconds} s`)
      const open = await measure(options, paced.load, clients => clients.open(paced.perSecond), seconds)
      yield lineOf(paced.load, open, floor)
    }
  },
}

async function measure(
  { directory, actors }: BenchOptions,
  name: string,
  drive: (clients: Clients) => Promise<void>,
  seconds: number,
): Promise<Measured> {
  const path = join(directory, actors === undefined ? name : FILLED)
  const bytesBefore = actors === undefined ? 0 : bytesIn(path)
  const runtime = await createRuntime({ actors: [order], path })
  const latencies = new Latencies()
  const existing = await runtime.count(order)
  const clients = new Clients(runtime, latencies, n => orderOf(existing + n - 1))
  const shards = [(runtime as EmbeddedRuntime).shard]
  try {
    const seen = await steady({ shards, clients, latencies, seconds, drive })
    await runtime.stop()
    return { steady: seen, bytesPerOrder: (bytesIn(path) - bytesBefore) / clients.finished }
  } finally {
    await runtime.stop()
  }
}

function lineOf(load: string, { steady: seen, bytesPerOrder }: Measured, floor: Floor): Line {
  const perSecond = seen.ordersPerSecond
  const { backlog } = seen
  return {
    bench: 'order',
    mode: 'embedded',
    load,
    seconds: round(seen.seconds),
    orders: seen.orders,
    ordersPerSecond: round(perSecond),
    commandsPerSecond: round(seen.commandsPerSecond),
    fsyncsPerSecond: round(seen.commitsPerSecond),
    p50Ms: seen.p50Ms,
    p99Ms: seen.p99Ms,
    floorPerSecond: round(floor.journalEntriesPerSecond / commandsPerOrder),
    fileFloorPerSecond: round(floor.fileEntriesPerSecond / commandsPerOrder),
    ofFloor: round(perSecond / (floor.journalEntriesPerSecond / commandsPerOrder)),
    cpuUsPerCommand: round(seen.cpuUsPerCommand),
    commandsPerCommit: round(seen.commandsPerCommit),
    bytesPerOrder: round(bytesPerOrder),
    backlog,
    backlogIsFlat: median(backlog.slice(-3)) <= median(backlog.slice(0, 3)) * FLAT_FACTOR + BACKLOG_SLACK,
    slowestWindowPerSecond: round(seen.slowestWindowPerSecond),
    rssMb: round(process.memoryUsage().rss / 2 ** 20),
  }
}

function bytesIn(path: string): number {
  return readdirSync(path).reduce((sum, name) => sum + statSync(join(path, name)).size, 0)
}
