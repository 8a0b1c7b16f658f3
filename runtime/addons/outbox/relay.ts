/**
 * Polls an outbox for the rows of the shards that this process owns. Only an owner can commit, so relays need no lock in the database.
 * There is no cursor: transactions commit out of order, so each round asks for the oldest rows that are not marked as delivered.
 */

import { toErrorValue } from '../../../actors/codec/codec.js'
import { UnavailableError } from '../../../actors/errors/errors.js'
import { type Limits, RECONNECT_MS_MAX } from '../../../actors/limits/limits.js'
import type { Address } from '../../../actors/model/address.js'
import type { Clock } from '../../../actors/ports/clock.js'
import { within } from '../../../actors/ports/timers.js'
import type { Relay } from '../../core/engine/index.js'
import type { Shard, ShardService } from '../../core/shard/shard-service.js'
import { mintLastingId } from '../../core/util/command-id.js'
import type { HostLogger } from '../../core/util/default-logger.js'
import type { Endpoint } from '../../hosts/embedded/embedded-runtime.js'
import { ShardDelivery } from './shard-delivery.js'
import type { OutboxStore } from './store.js'

/** How often expired rows are deleted, and a lasting problem is logged. */
const MAINTENANCE_MS = 60_000

interface RelayDeps {
  readonly store: OutboxStore
  readonly clock: Clock
  readonly limits: Limits
  readonly logger: HostLogger
  readonly isTracing: boolean
}

interface Shards {
  readonly shardCount: number
  /** Those that are not owned here have only a number. */
  readonly shards: readonly {
    readonly number: number
    readonly shard: Shard | undefined
    readonly service: ShardService | undefined
  }[]
}

export class OutboxRelay implements Endpoint, Relay {
  readonly #deps: RelayDeps
  readonly #id = mintLastingId()
  readonly #deliveries = new WeakMap<Shard, ShardDelivery>()
  readonly #markedUntil = new WeakMap<object, number>()
  /** Never rejects. */
  #round: Promise<unknown> = Promise.resolve()
  #cancelTimer = () => {}
  #isRetired = false
  #maintainedAt = Number.NEGATIVE_INFINITY
  #warnedAt = Number.NEGATIVE_INFINITY

  constructor(deps: RelayDeps) {
    this.#deps = deps
  }

  start(source: Shards): this {
    const run = () => {
      this.#round = this.#runRound(source).then(pauseMs => {
        if (!this.#isRetired) this.#cancelTimer = this.#deps.clock.after(pauseMs, run)
      })
    }
    run()
    return this
  }

  markedUntil(inbox: object): number {
    return this.#markedUntil.get(inbox) ?? 0
  }

  async erase(address: Address): Promise<void> {
    await this.#deps.store.erase(address).catch((error: unknown) => {
      const reason = `its rows in the outbox could not be deleted, so repeat the erasure: ${toErrorValue(error).message}`
      throw new UnavailableError(reason, address, false)
    })
    await this.#round
  }

  retire(): void {
    this.#isRetired = true
    this.#cancelTimer()
  }

  async close(): Promise<void> {
    this.retire()
    await within(this.#deps.clock, this.#deps.limits.stopMsMax, () => this.#round)
  }

  /** Resolves with the pause before the next round. */
  async #runRound(source: Shards): Promise<number> {
    const { store } = this.#deps
    // A paused runtime may be about to move, and its copy would never get a row that is marked as delivered here.
    if (source.shards.some(({ shard }) => shard?.host.isPaused)) return store.pollMs
    try {
      const hadRows = await this.#deliver(source)
      await this.#maintain(hadRows)
      return hadRows ? 0 : store.pollMs
    } catch (error) {
      this.#warn(
        { error: toErrorValue(error) },
        'the outbox cannot be delivered; its rows wait, and it is tried again',
      )
      return Math.max(store.pollMs, RECONNECT_MS_MAX)
    }
  }

  async #deliver({ shards, shardCount }: Shards): Promise<boolean> {
    const { store, clock } = this.#deps
    const owned = shards.flatMap(({ number, shard, service }) =>
      shard && service && shard.host.refusal === undefined
        ? { ...shard, number, delivery: this.#deliveryTo(shard, service) }
        : [],
    )
    if (owned.length === 0) return false
    const { rows, isAll } = await store.fetch({
      relay: this.#id,
      shards: owned.map(({ number }) => number),
      shardCount,
    })
    const fetchedAt = clock.now()
    const errors: unknown[] = []
    await Promise.all(
      owned.map(async ({ number, host, delivery }) => {
        if (host.isPaused) return
        const own = rows.filter(({ shard }) => shard === number)
        await delivery.deliver(own, fetchedAt).catch((error: unknown) => {
          // The rows of a shard that has ended are for its next owner.
          if (!host.isOver) errors.push(error)
        })
      }),
    )
    if (errors.length > 0) throw errors[0]
    for (const { inbox, host } of owned)
      if (isAll && !host.isPaused) this.#markedUntil.set(inbox, fetchedAt - 1)
    return rows.length > 0
  }

  #deliveryTo(shard: Shard, service: ShardService): ShardDelivery {
    const delivery =
      this.#deliveries.get(shard) ?? new ShardDelivery({ ...this.#deps, relay: this.#id, shard, service })
    this.#deliveries.set(shard, delivery)
    return delivery
  }

  async #maintain(hadRows: boolean): Promise<void> {
    const { store, clock } = this.#deps
    if (this.#isRetired || clock.elapsed() - this.#maintainedAt < MAINTENANCE_MS) return
    if (await store.deleteExpired()) return
    const isFirst = this.#maintainedAt === Number.NEGATIVE_INFINITY
    this.#maintainedAt = clock.elapsed()
    if (isFirst || hadRows) return
    const status = await store.status()
    if (status.oldestMs > MAINTENANCE_MS)
      this.#warn(
        { ...status },
        "rows of the outbox are not delivered: check that every process has their definitions and the option 'outbox'",
      )
  }

  #warn(fields: Record<string, unknown>, message: string): void {
    const { clock, logger } = this.#deps
    if (this.#isRetired || clock.elapsed() - this.#warnedAt < MAINTENANCE_MS) return
    this.#warnedAt = clock.elapsed()
    logger.warn(fields, message)
  }
}
