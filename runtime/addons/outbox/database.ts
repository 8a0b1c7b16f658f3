/**
 * The interface of an outbox: a table in the application's database, whose rows are commands. A **store** is the data
 * directory or the cluster to which the rows are delivered.
 */

import type { Address } from '#actors/model/address.ts'

/**
 * The key under which an outbox has its database. It is a registered symbol, because the command line and a program may
 * each load a copy of Perdure.
 */
export const outboxDatabase: unique symbol = Symbol.for('perdure.outbox')

/** What `postgresOutbox` returns, as `createRuntime` needs it. */
export interface Outbox {
  readonly [outboxDatabase]: OutboxDatabase
}

export interface EncodedCommand {
  readonly command: Uint8Array
  /** The contents of the blobs that it refers to. */
  readonly blobs: readonly Uint8Array[]
}

export interface OutboxRow extends EncodedCommand {
  readonly id: string
  readonly address: Address
  readonly shard: number
  /** The version of the actor's definition with which the writer validated the command. */
  readonly version: string
  /** The time since the row was written, by the clock of the database. */
  readonly ageMs: number
  /** Whether a relay has fetched it before, so that it may have been delivered. */
  readonly isRepeat: boolean
  /**
   * Whether an earlier delivery changed nothing: a start of a running actor, or a cancellation of an ended one. The
   * relay stores this with `markDelivered`, so that a repeated delivery does not start or cancel a later run.
   */
  readonly hadNoEffect: boolean
  /** Whether the row may still wait for a deploy. It is false once the row's postponement has run out. */
  readonly mayWait: boolean
}

export type DeliveredRow = Pick<OutboxRow, 'id' | 'hadNoEffect'>

export interface RowQuery {
  /** The id of the relay that asks, which is the poller of one process. */
  readonly relay: string
  readonly shards: readonly number[]
  readonly shardCount: number
  /** If set, no rows are fetched unless this store is the recorded owner. */
  readonly owner: string | undefined
}

/** The record of the store that delivers an outbox. */
export interface OutboxOwner {
  readonly host: string
  /** Changes with each renewal, and is `RELEASED` after a clean stop. */
  readonly renewal: string
}

export const RELEASED = 'released'

export interface OutboxDatabase {
  readonly table: string
  readonly pollMs: number
  readonly takeoverMs: number
  /**
   * Records or renews this store as the owner, and resolves with `own`. If another store is the owner, it is replaced
   * only if its `renewal` equals `replaces`, and the result is then `taken`. Otherwise the result is that store's
   * record. `unrecorded` means that the database has no usable table of owners.
   */
  claim(
    storeId: string,
    host: string,
    replaces: string | undefined,
  ): Promise<'own' | 'taken' | 'unrecorded' | OutboxOwner>
  /**
   * Gives up the ownership at a clean stop. This does nothing if another store has been refused meanwhile, because that
   * store may start first after a redeploy. It would then take over, and deliver this store's rows to its own actors.
   */
  release(storeId: string): Promise<void>
  /**
   * Returns the oldest undelivered rows of these shards, in order, without the actors that this relay has postponed.
   * `isAll` is false if the result has reached its size limit, so that more rows may be waiting.
   */
  fetch(query: RowQuery): Promise<{ readonly rows: readonly OutboxRow[]; readonly isAll: boolean }>
  markDelivered(rows: readonly DeliveredRow[]): Promise<void>
  /** Makes this relay skip the rows' actors for `ms`, which counts from a row's first postponement. */
  postpone(ids: readonly string[], relay: string, ms: number): Promise<void>
  delete(ids: readonly string[]): Promise<void>
  /** Deletes all rows of the actor. */
  erase(address: Address): Promise<void>
  /** Deletes the delivered rows that are older than the erasure of their actor, which is named by `auditKeyOf`. */
  eraseDelivered(erasures: readonly { readonly actor: string; readonly ageMs: number }[]): Promise<void>
  /** Deletes some of the delivered rows that have expired. Resolves with whether there may be more. */
  deleteExpired(): Promise<boolean>
  status(): Promise<OutboxStatus>
}

/** The rows of an outbox that are committed and not delivered yet. */
export interface OutboxStatus {
  readonly pending: number
  /** The age of the oldest such row in milliseconds, or 0 if there is none. */
  readonly oldestMs: number
}
