/**
 * A continuous load on the `till` actors. Each client sends one command at a time to its till, reads the state in
 * between, and records every answer.
 */
import { setTimeout as delay } from 'node:timers/promises'
import type { Client } from '#runtime/index.ts'
import { PerdureError } from '#runtime/index.ts'
import { isSoak } from '../effort.ts'
import { until, untilEqual } from '../until.ts'
import { tally, tillOf } from './till.ts'

const till = tillOf()
const PAY_EVERY = 3
/** The pause between an answer and the next command: keeps commands in flight without saturating the machine. */
const PAUSE_MS = isSoak ? 10 : 400
/** The wait before a retry after an error. */
const AGAIN_MS = 25

/** A command that was acknowledged as applied, with the state in its answer. */
export interface Acknowledged {
  readonly address: string
  readonly id: string
  readonly position: number
  readonly seq: number
  readonly added: number
}

/** A state that a client read. */
export interface ObservedSnapshot {
  readonly address: string
  readonly seq: number
  readonly added: number
}

export class TillLoad {
  readonly acknowledged: Acknowledged[] = []
  readonly shown: ObservedSnapshot[] = []
  /** The error codes that clients received. A failed command is retried under the same id. */
  readonly errorCodes: string[] = []
  readonly #client: Client
  readonly #tallies: number
  /** For each till, when its last acknowledged command was sent. */
  readonly #served = new Map<string, number>()
  /** For each tally, how many messages the tills were told to send to it. */
  readonly #sentToTally = new Map<string, number>()
  readonly #clients: Promise<void>[]
  #isOver = false
  #isAbandoned = false

  constructor(client: Client, { tills = 16, tallies = 4 } = {}) {
    this.#client = client
    this.#tallies = tallies
    this.#clients = Array.from({ length: tills }, (_, n) => this.#drive(`t${n}`, n))
  }

  get tallies(): string[] {
    return Array.from({ length: this.#tallies }, (_, n) => `y${n}`)
  }

  get tills(): string[] {
    return [...this.#served.keys()]
  }

  /**
   * Milliseconds until every till has answered a command sent from now on.
   *
   * @param seen returns context for the failure message.
   */
  async served(seen: () => string = () => ''): Promise<number> {
    const since = performance.now()
    const unserved = () => [...this.#served].filter(([, sentAt]) => sentAt < since).map(([key]) => key)
    const errorsBefore = this.errorCodes.length
    await until(
      () => unserved().length === 0 || undefined,
      () =>
        `not served: ${unserved().join(', ')}; clients were told ` +
        `${JSON.stringify(this.errorCodes.slice(errorsBefore).slice(-20))}\n${seen()}`,
    )
    return Math.round(performance.now() - since)
  }

  /** Stops sending. Resolves once every command is answered, every till is idle, and every tally has its messages. */
  async end(): Promise<void> {
    this.#isOver = true
    await Promise.all(this.#clients)
    for (const key of this.tills) {
      const one = this.#client.actor(till, key)
      await until(async () => ((await one.getSnapshot())?.matches('idle') ? true : undefined))
    }
    // A shard reads the messages from other shards with a consumer of their own. After a fault, that consumer may be
    // restored seconds later than the consumer of the clients' commands.
    for (const [key, sent] of this.#sentToTally) {
      const receiver = this.#client.actor(tally, key)
      await untilEqual(async () => (await receiver.getSnapshot())?.context.heard, sent)
    }
  }

  /** Stops sending and retrying, without waiting for answers. */
  abandon(): void {
    this.#isOver = true
    this.#isAbandoned = true
  }

  async #drive(key: string, n: number): Promise<void> {
    const one = this.#client.actor(till, key)
    this.#served.set(key, 0)
    for (let round = 0; !this.#isOver; round++) {
      const event =
        (round + n) % PAY_EVERY === 0
          ? ({ type: 'PAY' } as const)
          : ({ type: 'ADD', tally: `y${(round + n) % this.#tallies}` } as const)
      await this.#told(key, () => one.ask(event, { id: `${key}.${round}` }), `${key}.${round}`)
      if (event.type === 'ADD')
        this.#sentToTally.set(event.tally, (this.#sentToTally.get(event.tally) ?? 0) + 1)
      const seen = await one.getSnapshot().catch((error: unknown) => this.#noteError(error))
      if (seen !== undefined) this.shown.push({ address: one.id, seq: seen.seq, added: seen.context.added })
      await delay(PAUSE_MS)
    }
  }

  /** Retries a command until it is acknowledged. */
  async #told(
    key: string,
    send: () => ReturnType<ReturnType<Client['actor']>['ask']>,
    id: string,
  ): Promise<void> {
    while (!this.#isAbandoned) {
      const sentAt = performance.now()
      try {
        const { position, snapshot } = await send()
        const { seq, context } = snapshot as unknown as { seq: number; context: { added: number } }
        this.acknowledged.push({ address: `till/${key}`, id, position, seq, added: context.added })
        this.#served.set(key, sentAt)
        return
      } catch (error) {
        this.#noteError(error)
        await delay(AGAIN_MS)
      }
    }
  }

  #noteError(error: unknown): undefined {
    if (!(error instanceof PerdureError)) throw error
    this.errorCodes.push(error.code)
  }
}
