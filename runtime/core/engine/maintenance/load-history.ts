/**
 * Throughput and commit latency of one shard over the last minutes, for the verb `system`. It has no timer: a commit
 * adds to the sample of its period, and periods without commits have none.
 */

import type { LoadSample, LoadView } from '#actors/contract/system.ts'
import type { JournalEntry } from '#actors/model/commit.ts'

const PERIOD_MS = 5_000
const PERIODS_MAX = 180
/** Latencies above a minute share the last bucket. */
const BUCKETS_MAX = 39

interface Sample {
  readonly at: number
  commands: number
  failures: number
  readonly histogram: number[]
}

export class LoadHistory {
  readonly #since: number
  readonly #samples: Sample[] = []

  constructor(now: number) {
    this.#since = now
  }

  committed(entries: readonly JournalEntry[], latencyMs: number, now: number): void {
    if (entries.length === 0) return
    let sample = this.#samples.at(-1)
    if (sample === undefined || now >= sample.at + PERIOD_MS) {
      sample = { at: periodOf(now), commands: 0, failures: 0, histogram: [] }
      // One more sample is kept, since `view` leaves out the period that has not ended yet.
      if (this.#samples.push(sample) > PERIODS_MAX + 1) this.#samples.shift()
    }
    sample.commands += entries.length
    for (const { outcome, command } of entries)
      if (outcome === 'failed' || (command.kind === 'result' && command.outcome.status === 'error'))
        sample.failures++
    // Bucket i counts the latencies up to 2^(i/2) / 8 ms: 0.125 ms for bucket 0, 1 ms for bucket 6, 2 ms for bucket 8.
    const bucket = Math.min(BUCKETS_MAX - 1, Math.ceil(2 * Math.log2(Math.max(1, latencyMs * 8))))
    while (sample.histogram.length <= bucket) sample.histogram.push(0)
    sample.histogram[bucket]! += entries.length
  }

  view(now: number): LoadView {
    const end = periodOf(now)
    const since = Math.max(this.#since, end - PERIODS_MAX * PERIOD_MS)
    const samples = this.#samples.filter(({ at }) => at >= periodOf(since) && at < end)
    return { since, periodMs: PERIOD_MS, samples: samples.map(withPercentiles) }
  }
}

/** Sums the load of several shards, over the periods that all of them have observed. */
export function mergeLoads(loads: readonly LoadView[]): LoadView {
  // Skip the period in which a shard moved, since its new owner has seen only a part of it.
  const since = periodOf(Math.max(...loads.map(load => load.since)) + PERIOD_MS - 1)
  const merged = new Map<number, Sample>()
  for (const { at, commands, failures, histogram } of loads.flatMap(load => load.samples)) {
    if (at < since) continue
    const sum = merged.getOrInsert(at, { at, commands: 0, failures: 0, histogram: [] })
    sum.commands += commands
    sum.failures += failures
    for (const [bucket, count] of histogram.entries())
      sum.histogram[bucket] = (sum.histogram[bucket] ?? 0) + count
  }
  const samples = [...merged.values()].sort((a, b) => a.at - b.at)
  return { since, periodMs: PERIOD_MS, samples: samples.map(withPercentiles) }
}

function periodOf(time: number): number {
  return time - (time % PERIOD_MS)
}

function withPercentiles(sample: Sample): LoadSample {
  return { ...sample, p50Ms: percentile(sample, 0.5), p99Ms: percentile(sample, 0.99) }
}

/** Estimates a percentile by interpolating within its bucket, to three significant digits. */
function percentile({ commands, histogram }: Sample, fraction: number): number {
  let rank = commands * fraction
  let bucket = 0
  for (; rank > histogram[bucket]!; bucket++) rank -= histogram[bucket]!
  return Number((2 ** ((bucket - 1 + rank / histogram[bucket]!) / 2) / 8).toPrecision(3))
}
