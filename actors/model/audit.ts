/**
 * The audit log: who asked for which operation, when and why. A record is part of the commit that applies its operation, and is kept apart
 * from the actor's history, so that it outlives pruning, retention and erasure.
 */

import { hash } from 'node:crypto'
import { type Address, rootOf } from './address.ts'
import type { Caller } from './caller.ts'

/** The reason with which an erasure terminates its actor. */
export const ERASED = 'erased'

type Event = Readonly<Record<string, unknown>>

/**
 * Finds the approvals and denials of tool calls in an event. An event can be one, or list them in
 * `responses`.
 */
export function approvalsIn(event: Event): readonly Event[] {
  if (isApproval(event)) return [event]
  return event.type === 'MESSAGE' && Array.isArray(event.responses) ? event.responses.filter(isApproval) : []
}

function isApproval(event: Event | undefined): boolean {
  return event?.type === 'TOOL_APPROVAL' && typeof event.approved === 'boolean'
}

export interface AuditRecord {
  /** Milliseconds since 1970. */
  readonly at: number
  /** The name of the verb. */
  readonly operation: string
  readonly via: Caller['via']
  readonly caller?: string
  readonly reason?: string
  /** The hash of the actor's root address, from `auditKeyOf`. */
  readonly actor: string
  readonly type: string
  /** The actor's address, which an erasure removes. */
  readonly address?: Address
  /** The entry that applied the operation. */
  readonly seq?: number
  /** A short detail, such as the type of an event or the debts that were dropped. It never contains a payload. */
  readonly detail?: string
}

export interface StoredAuditRecord extends AuditRecord {
  /** Sorts by time, also across shards. */
  readonly id: string
}

export interface AuditQuery {
  /** The hash of an actor's root address, from `auditKeyOf`. */
  readonly actor?: string | undefined
  readonly type?: string | undefined
  readonly caller?: string | undefined
  /** Only records with a lower id. */
  readonly before?: string | undefined
  /** Only records from this time on. */
  readonly since: number
  readonly limit: number
}

/**
 * Hashes the root's address, so that its records can be found without its key, which may be personal data.
 */
export function auditKeyOf(address: Address): string {
  return hash('sha256', rootOf(address), 'hex').slice(0, 32)
}

/** Returns a lower bound for the ids of all records written at or after `at`. */
export function auditIdAt(at: number): string {
  return String(Math.max(0, Math.floor(at))).padStart(14, '0')
}

/** The records of a commit, with their ids. */
export function withAuditIds(records: readonly AuditRecord[], commit: number): StoredAuditRecord[] {
  const digits = (value: number, length: number) => String(value).padStart(length, '0')
  return records.map((record, index) => ({
    ...record,
    id: [auditIdAt(record.at), digits(commit, 12), digits(index, 5), record.actor.slice(0, 8)].join('-'),
  }))
}

/**
 * Redacts an audit record when its actor is erased. The record of an operation keeps who did it and when. The
 * record of a start or an event is deleted, and that of an erasure is kept whole.
 */
export function afterErasure<Kept extends AuditRecord>(record: Kept): Kept | undefined {
  if (record.operation === 'erase') return record
  if (record.operation === 'start' || record.operation === 'send') return undefined
  const { address: _, reason: __, detail: ___, seq: ____, ...kept } = record
  return kept as Kept
}
