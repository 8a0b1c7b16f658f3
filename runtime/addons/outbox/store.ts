/** The interface of an outbox: a table in the application's database, whose rows are commands. */

import type { Address } from '#actors/model/address.js'

/** Registered, because the command line and a program may each load a copy of Perdure. */
export const outboxStore: unique symbol = Symbol.for('perdure.outbox')

/** What `postgresOutbox` returns, as `createRuntime` needs it. */
export interface Outbox {
  readonly [outboxStore]: OutboxStore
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
  /** Of the definition that has validated it. */
  readonly version: string
  /** Since it was written, by the clock of the database. */
  readonly ageMs: number
  /** Whether a relay has fetched it before, so that it may have been delivered. */
  readonly isRepeat: boolean
  /** Whether it was delivered, and changed nothing: a start of a running actor, or a cancellation of an ended one. */
  readonly hadNoEffect: boolean
  /** False once it was postponed and that time has passed. */
  readonly mayWait: boolean
}

export type DeliveredRow = Pick<OutboxRow, 'id' | 'hadNoEffect'>

export interface RowQuery {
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

export interface OutboxStore {
  readonly table: string
  readonly pollMs: number
  readonly takeoverMs: number
  /** Records or renews this store as the owner. Another owner is replaced (`taken`) if its `renewal` equals `replaces`, and otherwise returned. */
  claim(
    storeId: string,
    host: string,
    replaces: string | undefined,
  ): Promise<'own' | 'taken' | 'unrecorded' | OutboxOwner>
  /** Does nothing if another store was refused, since that one may start first after a redeploy. */
  release(storeId: string): Promise<void>
  /** The oldest undelivered rows of these shards, in order. Leaves out the actors that this relay has postponed. */
  fetch(query: RowQuery): Promise<{ readonly rows: readonly OutboxRow[]; readonly isAll: boolean }>
  markDelivered(rows: readonly DeliveredRow[]): Promise<void>
  /** The time counts from a row's first postponement. */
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
