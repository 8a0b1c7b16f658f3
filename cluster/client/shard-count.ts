/**
 * Keeps a client's number of shards up to date. A client may outlive its cluster, which may then be restored with
 * another number of shards. So the number is read again after a reconnect, and when a shard gets an owner. It is also
 * read before a group of commands is sent, unless it was read lately.
 */

import { UnavailableError } from '#actors/errors/errors.ts'
import { coalesced } from '#actors/util/coalesced.ts'
import { subscriptionsOf } from '../connection/subscriptions.ts'
import { streamInfo } from '../streams/check-streams.ts'
import type { ClusterDeps } from '../streams/cluster-deps.ts'
import { type ClusterLayout, shardsOf } from '../streams/stream-plans.ts'

export class ShardCount {
  readonly #deps: ClusterDeps
  #trustedUntil: number
  #reading: Promise<void> | undefined

  /** Follows the cluster's number of shards until the connection is closed. */
  constructor(deps: ClusterDeps) {
    const { connection, layout, clock, limits } = deps
    this.#deps = deps
    this.#trustedUntil = clock.elapsed() + limits.streamsCheckMs
    const refresh = () => this.#refresh()
    subscriptionsOf(connection.nc).subscribe(layout.names.begins('*'), {
      onMessage: refresh,
      onRestored: refresh,
    })
    connection.onChange(state => {
      if (state === 'connected') this.#refresh()
    })
  }

  /** Defined while the number is being read. Never rejects. */
  get reading(): Promise<void> | undefined {
    return this.#reading
  }

  /** Like `reading`, but begins to read a number that is not recent. */
  recent(): Promise<void> | undefined {
    if (this.#reading === undefined && this.#deps.clock.elapsed() >= this.#trustedUntil) this.#refresh()
    return this.#reading
  }

  /**
   * Makes the next call of `recent` read the number again. Call it after a failure that a deleted stream would explain.
   */
  distrust(): void {
    this.#trustedUntil = Number.NEGATIVE_INFINITY
  }

  #refresh(): void {
    const reading = this.#read().then(() => {
      if (this.#reading === reading) this.#reading = undefined
    })
    this.#reading = reading
  }

  /**
   * Reads the number of shards. If the servers do not respond, the known number stays, because streams may store
   * messages while the servers answer no such request.
   */
  readonly #read = coalesced(async () => {
    const { connection, layout, clock, limits } = this.#deps
    const info = await streamInfo(connection, layout.names.commandsStream).catch(() => undefined)
    if (info === 'gone') return this.distrust()
    // The rest of the client reads the number from this shared `layout`.
    layout.shards = (info && shardsOf(info)) ?? layout.shards
    this.#trustedUntil = clock.elapsed() + limits.streamsCheckMs
  })
}

/** @param shards the number for which a request was addressed. @throws UnavailableError, so that it is addressed anew */
export function assertShards(shards: number, layout: ClusterLayout): void {
  if (shards !== layout.shards)
    throw new UnavailableError(`the cluster was restored with ${layout.shards} shards instead of ${shards}`)
}
