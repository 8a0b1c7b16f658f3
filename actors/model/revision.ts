/**
 * Revisions: the operations `reset`, `fork` and `upgrade`, which give an actor a state that no event led to. The operation carries that state, so
 * a record stays a fold of its own entries. A revision that cannot be applied is refused and leaves no entry.
 *
 * A resumption is how a retry continues a failed actor without repeating what has succeeded. Each actor that the failure has ended gets back the
 * state that it had when the failure reached it. Its children and the actors that it has started are prepared first, by the operation
 * `prepareResume`, which only stores their state. Then one `reset` resumes the root, and each resumed actor sends the operation `resume` to those
 * that it waits for. So nothing happens unless the root is resumed.
 */

import { PerdureError } from '../errors/errors.js'
import type { Address } from './address.js'
import type { Command, Operation } from './command.js'
import type { ActorRecord, Child, PlainRecord, Timer } from './record.js'

/** The input that an actor was started with. A wrapper, since the input itself may be undefined. */
export interface StartInput {
  readonly input: unknown
}

/** An actor as it was after one of its entries. */
export interface RestorePoint
  extends Pick<
    PlainRecord,
    | 'address'
    | 'incarnation'
    | 'version'
    | 'seq'
    | 'at'
    | 'status'
    | 'state'
    | 'invocations'
    | 'terminated'
    | 'cancelled'
    | 'failedTask'
  > {
  /** `leftMs`: the time that the timer had left then; only for one that has fired or was cancelled since. */
  readonly timers: readonly (Timer & { readonly leftMs?: number })[]
  /** `start`: only with `rerun`, and if the child's first entry is kept. */
  readonly children: readonly (Child & { readonly start?: StartInput & { readonly syncSnapshot: boolean } })[]
  /** For a later `migrate` of a fork. Absent in a reset, and if the first entry is not kept. */
  readonly start?: StartInput
  /** Absent in a reset, whose actor still has those children. */
  readonly archive?: Archive
  /** In place of `archive`: the limit in bytes that it exceeds. Only the fork's step knows whether it needs the copies. */
  readonly archiveExceeds?: number
}

/** Parts of a state that are kept in children that end at once, such as the older messages of an agent. A fork gets copies of its own. */
export interface Archive {
  /** The state of a fork that gets them. */
  readonly state: Uint8Array
  readonly children: readonly (Pick<Child, 'id' | 'src'> & StartInput)[]
}

/** An operation as it was requested, without the state that a revision carries. Equal for each repetition of the request. */
export function requestOf(operation: Operation): {
  readonly type: string
  readonly [field: string]: unknown
} {
  if (operation.type === 'upgrade') return { type: operation.type, version: operation.version }
  if (operation.type === 'prepareResume') return { type: operation.type, toSeq: operation.toSeq }
  if (operation.type !== 'reset' && operation.type !== 'fork') return { ...operation }
  const {
    point: _,
    version: __,
    incarnation: ___,
    end: ____,
    ...request
  } = { incarnation: 0, end: '', ...operation }
  return request
}

/** Ids named in a message; `details.running` has all. */
const NAMED_MAX = 5

/** A revision would repeat or lose activities, asks or children that are in progress. */
export class WorkInProgressError extends PerdureError {
  constructor(actorId: Address, running: readonly string[], explain: (names: string) => string) {
    const names = running.slice(0, NAMED_MAX).map(id => `'${id}'`)
    const more = running.length > NAMED_MAX ? ` and ${running.length - NAMED_MAX} more` : ''
    super('NotHandled', `${actorId}: ${explain(names.join(', ') + more)}`, { actorId, details: { running } })
  }
}

/** Also for an error that came from another process. */
export function isWorkInProgress(error: unknown): error is PerdureError {
  return error instanceof PerdureError && error.details?.running !== undefined
}

/** The state in which an ended actor continues. Its tasks that are `queued` begin again, under their `key`. */
export interface ResumePoint
  extends Pick<
    RestorePoint,
    | 'version'
    | 'seq'
    | 'status'
    | 'state'
    | 'timers'
    | 'invocations'
    | 'children'
    | 'terminated'
    | 'cancelled'
    | 'failedTask'
  > {
  /** What the actor has accepted since that state and must not lose: events, a cancellation, a result, a timer. Applied again. */
  readonly commands: readonly Command[]
  /** The ids of the calls that it had not received. Their callers were told so, and may use these ids again. */
  readonly freedIds?: readonly string[]
  /** For a child or a started actor that failed in its first step, which is repeated. */
  readonly start?: StartInput
}

/** The actor that waits for the end of another one, and will be resumed after its entry `seq`. */
export interface Waiter {
  readonly address: Address
  readonly incarnation: number
  readonly seq: number
}

/** Whether the actor was stopped by the one that waits for it. If that one has failed, its retry resumes both. */
export function wasStoppedByWaiter({ status, child, link, cancelled }: ActorRecord): boolean {
  if (status === 'active') return false
  return child === undefined ? link !== undefined && cancelled !== undefined : status === 'stopped'
}
