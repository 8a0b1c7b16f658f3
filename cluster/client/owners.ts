/**
 * Requests to the owner of a shard. The owner subscribes to subjects that hold the shard's number, so a client needs to know
 * no member. While a shard has no owner the next one is waited for, up to `shardAwayMsMax`.
 */

import type { NatsConnection, Subscription } from '@nats-io/transport-node'
import { UnavailableError } from '../../actors/errors/errors.js'
import type { Limits } from '../../actors/limits/limits.js'
import type { Clock } from '../../actors/ports/clock.js'
import { ListenerList, type TimerSortKey } from '../../actors/util/listener-list.js'
import type { ClusterConnection } from '../connection/connection.js'
import type { Names } from '../connection/names.js'
import type { Feed } from '../requests/pending-request.js'
import type { Requests } from '../requests/requests.js'
import type { ClusterLayout } from '../streams/stream-plans.js'

export interface OwnersDeps {
  readonly connection: ClusterConnection
  readonly layout: ClusterLayout
  readonly clock: Clock
  readonly limits: Limits
  readonly requests: Requests
  readonly ownershipNotices: OwnershipNotices
}

export interface OwnersFeedListener {
  next(news: Uint8Array): void
  /** Another owner has taken the shard: this feed has ended, and the new owner is to be asked. */
  moved(): void
  lost(error: unknown): void
}

/** A subscription to one actor at the owner of its shard. */
export interface OwnersFeed {
  /** To be called when the owner has ended the feed. */
  end(): void
  /** Tells the owner that nobody listens any more. */
  leave(): void
}

export class Owners {
  readonly #deps: OwnersDeps

  constructor(deps: OwnersDeps) {
    this.#deps = deps
  }

  /**
   * Asks the owner of a shard. While the shard has no owner the next one is waited for, within a limit; a request that only
   * reads is also sent to the next owner when that begins before the former one has answered.
   * @throws UnavailableError when there is no owner for that long, or no answer in time
   */
  async ask(
    shard: number,
    verb: string,
    body: Uint8Array,
    { timeoutMs, isRead }: { readonly timeoutMs: number; readonly isRead: boolean },
  ): Promise<Uint8Array> {
    const { clock, limits, layout } = this.#deps
    const subject = layout.names.owner(shard, verb)
    const began = clock.elapsed()
    for (let waitMs = limits.clusterRetryMs; ; waitMs *= 2) {
      assertConnected(this.#deps.connection)
      const tookMs = clock.elapsed() - began
      const next = this.#nextOwner(shard)
      const expected = this.#deps.requests.ask(
        subject,
        `the owner of shard ${shard}`,
        body,
        timeoutMs - tookMs,
      )
      try {
        // A request without a deadline would wait for a dead owner forever.
        const endsWithOwner = isRead || timeoutMs >= limits.waitMsMax
        const answer = await (endsWithOwner ? Promise.race([expected.answer, next.begins]) : expected.answer)
        if (answer !== undefined) return answer
        if (!isRead)
          throw new UnavailableError(
            `shard ${shard} moved to another member during '${verb}': retry the request`,
          )
      } catch (error) {
        if (!expected.hasNoResponder || tookMs + waitMs >= Math.min(timeoutMs, limits.shardAwayMsMax))
          throw error
        await next.within(waitMs)
      } finally {
        expected.cancel()
        next.forget()
      }
    }
  }

  #onBeginning(shard: number, begins: () => void): () => void {
    const { ownershipNotices } = this.#deps
    const place = ownershipNotices.on(shard, { begins })
    return () => ownershipNotices.forget(shard, place)
  }

  /** Resolves when an owner begins with the shard. */
  #nextOwner(shard: number) {
    let forget = () => {}
    const begins = new Promise<undefined>(resolve => {
      forget = this.#onBeginning(shard, () => resolve(undefined))
    })
    const within = (waitMs: number) =>
      new Promise<void>(resolve => {
        const cancel = this.#deps.clock.after(waitMs, resolve)
        void begins.then(() => {
          cancel()
          resolve()
        })
      })
    return { begins, within, forget }
  }

  /**
   * Subscribes to an actor at the owner of its shard. While the shard has no owner the next one is waited for, as in `ask`.
   * @throws UnavailableError, OverloadedError when it cannot be asked.
   */
  follow(shard: number, body: Uint8Array, timeoutMs: number, listener: OwnersFeedListener): OwnersFeed {
    const { connection, layout, clock, limits } = this.#deps
    const subject = layout.names.owner(shard, 'follow')
    const began = clock.elapsed()
    let feed: Feed | undefined
    let cancelRetry = () => {}
    const end = () => {
      feed?.end()
      cancelRetry()
      forget()
    }
    const lost = (error: unknown) => {
      end()
      listener.lost(error)
    }
    const open = (waitMs: number) => {
      assertConnected(this.#deps.connection)
      feed = this.#deps.requests.feed(subject, `the owner of shard ${shard}`, body, timeoutMs, {
        next: news => listener.next(news),
        lost: (error, hasNoResponder) => {
          feed = undefined
          if (!hasNoResponder || clock.elapsed() - began + waitMs >= limits.shardAwayMsMax) return lost(error)
          cancelRetry = clock.after(waitMs, () => reopen(2 * waitMs))
        },
      })
    }
    const reopen = (waitMs: number) => {
      try {
        open(waitMs)
      } catch (error) {
        lost(error)
      }
    }
    const leave = () => {
      if (feed !== undefined && connection.isConnected)
        connection.nc.publish(layout.names.owner(shard, 'unfollow'), feed.subject)
      end()
    }
    const forget = this.#onBeginning(shard, () => {
      leave()
      listener.moved()
    })
    try {
      open(limits.clusterRetryMs)
    } catch (error) {
      end()
      throw error
    }
    return { end, leave }
  }
}

/** Fails at once instead of waiting for an answer that cannot come. */
export function assertConnected({ isConnected, label }: ClusterConnection): void {
  if (!isConnected) throw new UnavailableError(`the connection '${label}' to NATS is down`)
}

// Notices that a shard has a new owner, sent to everybody who waits for an answer from that shard. Requests to the former
// owner, and its answers, may have been lost, so listeners ask again at once.
//
// A lost notice does no harm: its listeners wait for their time-outs as they would without it.

export interface OwnershipListener {
  /** @param readTo sequence in the stream of commands up to which former owners have committed. */
  begins(readTo: number): void
}

export class OwnershipNotices {
  readonly #nc: NatsConnection
  readonly #names: Names
  readonly #subscription: Subscription
  readonly #listeners = new Map<number, ListenerList<OwnershipListener>>()

  constructor(nc: NatsConnection, names: Names) {
    this.#nc = nc
    this.#names = names
    this.#subscription = nc.subscribe(names.begins('*'), {
      callback: (error, { subject, data }) => {
        if (error !== null) return
        const shard = Number(subject.slice(subject.lastIndexOf('.') + 1))
        const readTo = Number(Buffer.from(data).toString())
        for (const listener of this.#listeners.get(shard)?.all() ?? []) listener.begins(readTo)
      },
    })
  }

  /** Announces that this member owns the shard now. */
  announce(shard: number, readTo: number): void {
    if (!this.#nc.isClosed()) this.#nc.publish(this.#names.begins(shard), String(readTo))
  }

  /** Ends when the returned place is passed to `forget`. */
  on(shard: number, listener: OwnershipListener): TimerSortKey<OwnershipListener> {
    const known = this.#listeners.get(shard)
    const listeners = known ?? new ListenerList()
    if (known === undefined) this.#listeners.set(shard, listeners)
    return listeners.enter(listener)
  }

  forget(shard: number, place: TimerSortKey<OwnershipListener>): void {
    this.#listeners.get(shard)?.leave(place)
  }

  close(): void {
    this.#subscription.unsubscribe()
  }
}
