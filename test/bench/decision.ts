/**
 * The decision bench: how long a purchase waits for its fraud verdict at a thousand orders a second, and how that time
 * divides into stages. The orders are those of `examples/orders`; they run until delivery, with services that answer at
 * once.
 *
 * The load is open: purchases arrive at a fixed rate, and latency counts from the scheduled arrival. The stages are
 * timed by the order's events, which are published once they are durable: RAW for the purchase, ENRICHED for the
 * customer's features, and DECIDED for the verdict, or REVIEW_ASKED if a person must decide.
 */
import { join } from 'node:path'
import type { OrderServices } from '../../examples/orders/actors/order-activities.js'
import { orderV1, riskProfileActor } from '../../examples/orders/actors/order-actors.js'
import { generatePurchases, type Purchase } from '../../examples/orders/harness/verdict-time.js'
import type { EmbeddedRuntime } from '../../runtime/embedded/embedded-runtime.js'
import { createRuntime, type Runtime } from '../../runtime/index.js'
import type { Bench, Line } from './bench.js'
import { Latencies, round } from './statistics.js'

/** The default number of orders a second. */
const PER_SECOND = 1_000
const WARM_UP_SECONDS = 5
const SEED = 1

const services: OrderServices = {
  charge: async ({ key }) => ({ receiptId: key }),
  refund: async () => ({ refunded: true }),
  notify: async ({ key }) => ({ messageId: key }),
  askReviewer: async ({ key }) => ({ messageId: key }),
  book: async ({ key }) => ({ bookingId: key }),
  cancelBooking: async () => ({ cancelled: true }),
}
const order = orderV1(services)

export const decisionBench: Bench = {
  name: 'decision',
  question: 'how long a purchase waits for its fraud verdict, milliseconds, and what that time is made of',
  async *run({ directory, seconds, orders = PER_SECOND, progress }) {
    progress(`decision: ${orders} orders a second for ${seconds} s`)
    const runtime = await createRuntime({ actors: [order, riskProfileActor], path: join(directory, 'data') })
    const seen = new Seen(runtime)
    try {
      await seen.drive(orders, seconds)
      yield* seen.lines(orders)
    } finally {
      await runtime.stop()
    }
  },
}

class Seen {
  readonly #runtime: Runtime
  readonly #verdict = new Latencies()
  readonly #purchase = new Latencies()
  readonly #features = new Latencies()
  readonly #judged = new Latencies()
  readonly #commit = new Latencies()
  #commits = 0
  #commands = 0
  #cpuUs = 0
  #seconds = 0

  constructor(runtime: Runtime) {
    this.#runtime = runtime
    this.#timeCommits()
  }

  get #all() {
    return [this.#verdict, this.#purchase, this.#features, this.#judged, this.#commit]
  }

  #timeCommits(): void {
    const { journal } = (this.#runtime as EmbeddedRuntime).shard
    const append = journal.append.bind(journal)
    journal.append = async commit => {
      const begun = performance.now()
      await append(commit)
      this.#commit.note(performance.now() - begun)
      this.#commits++
    }
  }

  async drive(perSecond: number, seconds: number): Promise<void> {
    const purchases = generatePurchases((WARM_UP_SECONDS + seconds) * perSecond, SEED)
    const { journal } = (this.#runtime as EmbeddedRuntime).shard
    const lives = new Set<Promise<void>>()
    const failures: unknown[] = []
    const began = performance.now()
    let warmAt = 0
    let before = { position: 0, commits: 0, cpu: process.cpuUsage() }
    for (let begun = 0; begun < purchases.length && failures.length === 0; ) {
      const due = ((performance.now() - began) / 1000) * perSecond
      for (; begun < Math.min(due, purchases.length); begun++) {
        const life = this.#life(purchases[begun]!, began + (begun / perSecond) * 1000)
          .catch(error => void failures.push(error))
          .finally(() => lives.delete(life))
        lives.add(life)
      }
      if (warmAt === 0 && begun >= WARM_UP_SECONDS * perSecond) {
        warmAt = performance.now()
        before = { position: journal.position, commits: this.#commits, cpu: process.cpuUsage() }
        for (const latencies of this.#all) latencies.reset()
      }
      await new Promise(resolve => setTimeout(resolve, 1))
    }
    const cpu = process.cpuUsage(before.cpu)
    this.#seconds = (performance.now() - warmAt) / 1000
    this.#cpuUs = cpu.user + cpu.system
    this.#commands = journal.position - before.position
    this.#commits -= before.commits
    await Promise.all(lives)
    if (failures.length > 0) throw failures[0]
  }

  async #life({ orderId, event }: Purchase, dueAt: number): Promise<void> {
    const actor = orderOf(this.#runtime, orderId)
    const times = await this.#timed(actor, event)
    this.#verdict.note(times.verdict - dueAt)
    this.#purchase.note(times.purchase - dueAt)
    this.#features.note(times.features - times.purchase)
    this.#judged.note(times.verdict - times.features)
    for (const type of ['PAYMENT_APPROVED', 'HANDED_TO_CARRIER', 'DELIVERED'] as const)
      await actor.send({ type, at: Date.now() })
  }

  /** Sends a purchase, and resolves with the time at which each stage was durable. */
  #timed(actor: ReturnType<typeof orderOf>, event: Purchase['event']): Promise<Times> {
    return new Promise((resolve, reject) => {
      const times = { purchase: 0, features: 0 }
      const decided = () => {
        for (const listener of listeners) listener.unsubscribe()
        resolve({ ...times, verdict: performance.now() })
      }
      const listeners = [
        actor.on('RAW', () => {
          times.purchase = performance.now()
        }),
        actor.on('ENRICHED', () => {
          times.features = performance.now()
        }),
        actor.on('DECIDED', decided),
        // A doubtful purchase goes to a human reviewer.
        actor.on('REVIEW_ASKED', decided),
      ]
      actor.send(event).catch(reject)
    })
  }

  *lines(perSecond: number): Generator<Line> {
    const line = (what: string, latencies: Latencies): Line => ({
      bench: 'decision',
      what,
      p50Ms: latencies.percentile(50),
      p90Ms: latencies.percentile(90),
      p99Ms: latencies.percentile(99),
    })
    yield {
      ...line('due → verdict', this.#verdict),
      ordersPerSecond: perSecond,
      commandsPerSecond: round(this.#commands / this.#seconds),
      commitsPerSecond: round(this.#commits / this.#seconds),
      cpuPercent: round(this.#cpuUs / this.#seconds / 10_000),
    }
    yield line('due → purchase durable', this.#purchase)
    yield line('→ features durable', this.#features)
    yield line('→ verdict durable', this.#judged)
    yield line('one commit, sync included', this.#commit)
  }
}

function orderOf(runtime: Runtime, orderId: string) {
  return runtime.actor(order, orderId)
}

interface Times {
  readonly purchase: number
  readonly features: number
  readonly verdict: number
}
