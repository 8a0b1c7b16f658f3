/**
 * Measures a steady load on one or more shards: a warm-up, then windows of equal length. Rates are medians of the
 * windows; latencies cover all windows together.
 */
import type { Commit } from '#actors/model/commit.ts'
import type { Shard } from '#runtime/core/shard/shard-service.ts'
import type { Clients } from './clients.ts'
import { type Tap, tap } from './floor.ts'
import { type Latencies, median } from './statistics.ts'

const WINDOWS = 6
const WARM_UP_MS = 3_000
/** Extra running time in which the tap collects commits for floor.ts. */
const TAP_MS = 3_000

interface Sample {
  readonly atMs: number
  readonly finished: number
  readonly commands: number
  /** Commits made: each a transaction with a sync of its own. */
  readonly commits: number
  /** The CPU time of this process in microseconds. It excludes time lost to other processes. */
  readonly cpuUs: number
  /** Orders begun and not ended, plus attempts that wait for a free slot. */
  readonly backlog: number
}

export interface SteadyOptions {
  readonly shards: readonly Shard[]
  readonly clients: Clients
  readonly latencies: Latencies
  readonly seconds: number
  /** Runs the clients until their `end` is called. */
  drive(clients: Clients): Promise<void>
}

/** The measurements of a load. */
export class Steady {
  readonly samples: readonly Sample[]
  readonly p50Ms: number
  readonly p99Ms: number
  /** The last commits of the first shard. */
  readonly commits: readonly Commit[]

  constructor(samples: readonly Sample[], latencies: Latencies, { commits }: Tap) {
    this.samples = samples
    this.p50Ms = latencies.percentile(50)
    this.p99Ms = latencies.percentile(99)
    this.commits = commits
  }

  get seconds(): number {
    return this.#over(sample => sample.atMs) / 1000
  }

  get orders(): number {
    return this.#over(sample => sample.finished)
  }

  get ordersPerSecond(): number {
    return median(this.#rates(sample => sample.finished))
  }

  get slowestWindowPerSecond(): number {
    return Math.min(...this.#rates(sample => sample.finished))
  }

  get commandsPerSecond(): number {
    return median(this.#rates(sample => sample.commands))
  }

  get commitsPerSecond(): number {
    return median(this.#rates(sample => sample.commits))
  }

  get commandsPerCommit(): number {
    return this.#over(sample => sample.commands) / this.#over(sample => sample.commits)
  }

  get cpuUsPerCommand(): number {
    return this.#over(sample => sample.cpuUs) / this.#over(sample => sample.commands)
  }

  /** At the beginning, and at the end of each window. */
  get backlog(): readonly number[] {
    return this.samples.map(sample => sample.backlog)
  }

  #over(of: (sample: Sample) => number): number {
    return of(this.samples.at(-1)!) - of(this.samples[0]!)
  }

  #rates(of: (sample: Sample) => number): number[] {
    return this.samples.slice(1).map((sample, index) => {
      const before = this.samples[index]!
      return ((of(sample) - of(before)) / (sample.atMs - before.atMs)) * 1000
    })
  }
}

/**
 * Runs and measures a load, then waits for its clients to end.
 * @throws the error of a client that failed
 */
export async function steady({ shards, clients, latencies, seconds, drive }: SteadyOptions): Promise<Steady> {
  const taps = shards.map(({ journal }) => tap(journal))
  const [first] = taps
  if (first === undefined) throw new Error('a load runs on at least one shard')
  const sample = (): Sample => ({
    atMs: performance.now(),
    finished: clients.finished,
    commands: sum(shards, ({ journal }) => journal.position),
    commits: sum(taps, one => one.count),
    cpuUs: cpuUs(),
    backlog: sum(shards, ({ host }) => host.runner.waiting) + clients.inFlight,
  })
  const driven = drive(clients)
  try {
    await pause(driven, WARM_UP_MS)
    latencies.reset()
    const samples = [sample()]
    for (let window = 0; window < WINDOWS; window++) {
      await pause(driven, (seconds * 1000) / WINDOWS)
      samples.push(sample())
    }
    const seen = new Steady(samples, latencies, first)
    // Open the tap only now: the commits that it holds would add garbage collection to the measurement.
    first.open()
    await pause(driven, TAP_MS)
    return seen
  } finally {
    clients.end()
    await driven
  }
}

/** Waits for `ms`, or until the load fails. */
async function pause(running: Promise<void>, ms: number): Promise<void> {
  let timer: NodeJS.Timeout | undefined
  const over = new Promise<void>(resolve => {
    timer = setTimeout(resolve, ms)
  })
  await Promise.race([over, running])
  clearTimeout(timer)
}

function sum<One>(all: readonly One[], of: (one: One) => number): number {
  return all.reduce((total, one) => total + of(one), 0)
}

function cpuUs(): number {
  const { user, system } = process.cpuUsage()
  return user + system
}
