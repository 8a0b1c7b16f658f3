/**
 * Measures the time from a purchase to its durable fraud verdict, in real time and in this process. The orders then
 * wait for their payment.
 *
 * Purchases are sent at a fixed rate, and each time counts from the moment when its purchase was due. So a stall counts
 * for all the purchases that it delays.
 */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { type AnyDefinition, createRuntime, type Runtime } from 'perdure'
import { order, riskProfile } from './definitions.ts'
import { instantServices } from './instant-services.ts'
import { generatePurchases, type Purchase } from './purchases.ts'

/** Times are in milliseconds. */
export interface VerdictTime {
  /** Purchases decided in a second at full load. */
  readonly perSecondMax: number
  /** The rate at which the times were measured: `wantedPerSecond`, unless the machine cannot keep up with that. */
  readonly perSecond: number
  readonly p50: number
  readonly p99: number
  /** The parts of the mean time. `steps` and `commit` are those of a mean commit; `waiting` is the rest. */
  readonly mean: { readonly waiting: number; readonly steps: number; readonly commit: number }
}
export const wantedPerSecond = 1_000
const measuredSeconds = 3
const inFlight = 64

export const verdictActors: readonly AnyDefinition[] = [order, riskProfile]

/** @param options.orders most purchases in each of the three phases: warm-up, full load and fixed rate. */
export async function measureVerdictTime(options: {
  readonly directory: string
  readonly orders: number
  readonly seed: number
  readonly signal?: AbortSignal
}): Promise<VerdictTime> {
  const { directory, orders, seed, signal } = options
  const count = Math.max(1, Math.min(orders, wantedPerSecond * measuredSeconds))
  const purchases = generatePurchases(3 * count, seed)
  const path = join(directory, 'verdicts')
  const runtime = await createRuntime({
    actors: verdictActors,
    services: instantServices,
    path,
    acceptEphemeral: true,
    metrics: true,
    control: false,
  })
  const decide: Decide = purchase =>
    signal?.aborted ? Promise.reject(signal.reason) : sendAndAwaitVerdict(runtime, purchase)
  try {
    // The first run at full load is the warm-up, so its result is ignored.
    await atFullLoad(purchases.splice(0, count), decide)
    const perSecondMax = await atFullLoad(purchases.splice(0, count), decide)
    // Above the machine's capacity, the times would only measure how long the run is.
    const perSecond = perSecondMax > wantedPerSecond ? wantedPerSecond : Math.ceil(perSecondMax / 2)
    const before = await runtime.metrics()
    const times = await atRate(purchases.slice(0, perSecond * measuredSeconds), perSecond, decide)
    return { perSecondMax, perSecond, ...summarize(times, before, await runtime.metrics()) }
  } finally {
    await runtime.stop()
    await rm(path, { recursive: true, force: true, maxRetries: 20 })
  }
}

type Decide = (purchase: Purchase) => Promise<void>

/**
 * Sends a purchase, and resolves when its verdict is durable, since an order publishes an entry only after its commit.
 * A doubtful verdict is published as a request for a review.
 */
export function sendAndAwaitVerdict(runtime: Runtime, { orderId, event }: Purchase): Promise<void> {
  const actor = runtime.actor(order, orderId)
  return new Promise((resolve, reject) => {
    const decided = () => {
      for (const subscription of subscriptions) subscription.unsubscribe()
      resolve()
    }
    const subscriptions = [actor.on('DECIDED', decided), actor.on('REVIEW_ASKED', decided)]
    actor.send(event).catch(reject)
  })
}

/** Returns the purchases decided in a second. */
async function atFullLoad(purchases: readonly Purchase[], decide: Decide): Promise<number> {
  const began = performance.now()
  // The senders share one iterator, so each purchase is sent once and at most `inFlight` are open at a time.
  const remaining = purchases.values()
  const sender = async () => {
    for (const purchase of remaining) await decide(purchase)
  }
  await Promise.all(Array.from({ length: inFlight }, sender))
  return Math.ceil((1000 * purchases.length) / (performance.now() - began))
}

/** Sends the purchases at a fixed rate. Returns for each the milliseconds from when it was due until its verdict. */
export async function atRate(
  purchases: readonly Purchase[],
  perSecond: number,
  decide: Decide,
): Promise<number[]> {
  const began = performance.now()
  const times: Promise<number>[] = []
  for (const [index, purchase] of purchases.entries()) {
    const dueAt = began + (1000 * index) / perSecond
    while (performance.now() < dueAt) await delay(1)
    const time = decide(purchase).then(() => performance.now() - dueAt)
    // A failure must not count as an unhandled rejection while the loop still sends. `Promise.all` reports it below.
    time.catch(() => {})
    times.push(time)
  }
  return await Promise.all(times)
}

/** @param before,after the runtime's metrics, in the text format of Prometheus. */
function summarize(
  times: number[],
  before: string,
  after: string,
): Pick<VerdictTime, 'p50' | 'p99' | 'mean'> {
  const sample = (text: string, name: string) => Number(new RegExp(`^${name} (.+)$`, 'm').exec(text)?.[1])
  const growth = (name: string) => sample(after, name) - sample(before, name)
  const meanMs = (histogram: string) => (1000 * growth(`${histogram}_sum`)) / growth(`${histogram}_count`)
  const [steps, commit] = [meanMs('perdure_step_seconds'), meanMs('perdure_commit_seconds')]
  const waiting = Math.max(0, times.reduce((sum, ms) => sum + ms) / times.length - steps - commit)
  times.sort((a, b) => a - b)
  const quantile = (share: number) => round(times[Math.ceil(share * times.length) - 1]!)
  return {
    p50: quantile(0.5),
    p99: quantile(0.99),
    mean: { waiting: round(waiting), steps: round(steps), commit: round(commit) },
  }
}

function round(ms: number): number {
  return Math.round(ms * 100) / 100
}
