/**
 * Clients of the order bench: they run orders from start to end through the public API and record the latencies. A
 * closed load keeps a fixed number of orders in flight. An open load starts orders at a fixed rate, whether or not
 * earlier ones have ended, and measures latency from the scheduled start.
 */
import type { Runtime } from '#runtime/index.ts'
import { type BenchOrder, order, orderOf } from './order-machine.ts'
import type { Latencies } from './statistics.ts'

/** The most orders in flight in an open load. Beyond it the bench would measure its own memory use. */
const IN_FLIGHT_MAX = 5_000

/** The source of actor handles. */
export type Actors = Pick<Runtime, 'actor'>

export class Clients {
  readonly #runtime: Actors
  readonly #latencies: Latencies
  readonly #input: (n: number) => BenchOrder
  readonly #underway: Latencies | undefined
  #last = 0
  #isEnding = false
  /** Orders that have ended. */
  finished = 0
  /** Orders that have begun and not ended. */
  inFlight = 0

  /**
   * @param latencies records start and DELIVERED, each from the call until it is applied and durable
   * @param input gives the input of order number `n`, from 1
   * @param underway if given, start waits until the order is `underway` and its latency is recorded here, so that
   *   `latencies` has only DELIVERED. Otherwise a separate call waits for `underway`
   */
  constructor(runtime: Actors, latencies: Latencies, input = orderOf, underway?: Latencies) {
    this.#runtime = runtime
    this.#latencies = latencies
    this.#input = input
    this.#underway = underway
  }

  /** Keeps `count` orders in flight until `end`. */
  async closed(count: number): Promise<void> {
    const client = async () => {
      while (!this.#isEnding) await this.#life(performance.now())
    }
    await Promise.all(Array.from({ length: count }, client))
  }

  /**
   * Starts orders at a constant rate until `end`, and resolves when all have ended.
   * @throws the error of the first order that failed.
   */
  async open(perSecond: number): Promise<void> {
    const began = performance.now()
    const lives = new Set<Promise<void>>()
    const failures: unknown[] = []
    for (let begun = 0; !this.#isEnding && failures.length === 0;) {
      const due = ((performance.now() - began) / 1000) * perSecond
      for (; begun < due && this.inFlight < IN_FLIGHT_MAX; begun++) {
        const life = this.#life(began + (begun / perSecond) * 1000)
          .catch(error => void failures.push(error))
          .finally(() => lives.delete(life))
        lives.add(life)
      }
      await new Promise(resolve => setTimeout(resolve, 1))
    }
    await Promise.all(lives)
    if (failures.length > 0) throw failures[0]
  }

  /** Orders begun so far. */
  get begun(): number {
    return this.#last
  }

  end(): void {
    this.#isEnding = true
  }

  async #life(beginAt: number): Promise<void> {
    this.inFlight++
    const input = this.#input(++this.#last)
    const actor = this.#runtime.actor(order, input.orderId)
    if (this.#underway === undefined) {
      await actor.start(input)
      this.#latencies.note(performance.now() - beginAt)
      await actor.waitFor('underway')
    } else {
      await actor.start(input, { until: 'underway' })
      this.#underway.note(performance.now() - beginAt)
    }
    const sentAt = performance.now()
    const { snapshot } = await actor.ask({ type: 'DELIVERED' })
    this.#latencies.note(performance.now() - sentAt)
    if (snapshot.status !== 'done')
      throw new Error(`${actor.id} is ${snapshot.status} after its end: expected done`)
    this.finished++
    this.inFlight--
  }
}
