/**
 * Keeps a second store (a data directory or a cluster) from delivering an outbox. The database has one record that
 * names the owning store, and all relays of that store renew it.
 *
 * Another store takes over only after it has itself seen the record unchanged for `takeoverMs`, so an outage of the
 * database changes no owner. A store that starts after the owner's clean stop takes over at once, unless a second store
 * was refused while that owner delivered.
 */

import type { Clock } from '#actors/ports/clock.ts'
import { type OutboxDatabase, type OutboxOwner, RELEASED } from './database.ts'

const RENEW_MS_MAX = 2_000

export class OutboxLease {
  readonly renewMs: number
  /**
   * Whether this store or another one owns the outbox, or undefined until the database has responded. `unrecorded`
   * means that the table of owners is missing, as in an older schema, or may not be used. Any store then delivers.
   */
  standing: 'own' | 'foreign' | 'unrecorded' | undefined
  readonly #database: OutboxDatabase
  readonly #clock: Clock
  readonly #onTakeover: (() => void) | undefined
  /** The record of the other owner, with the time at which this process first saw its latest renewal. */
  #other: (OutboxOwner & { readonly seenAt: number }) | undefined
  #renewing: Promise<void> | undefined

  constructor(database: OutboxDatabase, clock: Clock, onTakeover?: () => void) {
    this.#onTakeover = onTakeover
    this.#database = database
    this.#clock = clock
    this.renewMs = Math.min(RENEW_MS_MAX, database.takeoverMs / 10)
  }

  get otherHost(): string | undefined {
    return this.#other?.host
  }

  /** Claims or renews the ownership, and updates `standing`. Calls that overlap share one request. */
  renew(storeId: string, host: string): Promise<void> {
    this.#renewing ??= this.#claim(storeId, host).finally(() => {
      this.#renewing = undefined
    })
    return this.#renewing
  }

  async release(storeId: string): Promise<void> {
    await this.#renewing
    if (this.standing === 'own') await this.#database.release(storeId)
  }

  async #claim(storeId: string, host: string): Promise<void> {
    const other = this.#other
    const isExpired = other !== undefined && this.#clock.elapsed() - other.seenAt >= this.#database.takeoverMs
    const expired = isExpired ? other.renewal : undefined
    try {
      // The first claim may replace an owner that has stopped cleanly. Later claims replace only an expired owner.
      const owner = await this.#database.claim(
        storeId,
        host,
        this.standing === undefined ? RELEASED : expired,
      )
      // The answer is a string unless another store keeps the outbox, in which case it is that store's record. `taken`
      // means that this store has just replaced another one.
      if (owner === 'taken') {
        this.standing = 'own'
        this.#onTakeover?.()
      } else this.standing = typeof owner === 'string' ? owner : 'foreign'
      if (typeof owner === 'string') this.#other = undefined
      else if (owner.renewal !== other?.renewal) this.#other = { ...owner, seenAt: this.#clock.elapsed() }
    } catch (error) {
      // The other owner may be unable to reach the database too, so the wait for its expiry begins anew.
      this.#other = undefined
      throw error
    }
  }
}
