/**
 * Resumption: how a retry continues a failed actor without repeating what has succeeded.
 *
 * Each actor that the failure has ended gets back the state that it had when the failure reached it. Its children and the
 * actors that it has started are prepared first, by the operation `prepareResume`, which only stores their state. Then one
 * `reset` resumes the root, and each resumed actor sends the operation `resume` to those that it waits for. So nothing
 * happens unless the root is resumed.
 */

import { createHash } from 'node:crypto'
import { joined } from '../codec/split-bytes.js'
import type { Address } from './address.js'
import type { Command, Operation, OperatorCommand } from './command.js'
import type { ActorRecord } from './record.js'
import type { RestorePoint, StartInput } from './revision.js'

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
  > {
  /** What the actor has accepted since that state and must not lose: events, a cancellation, a result. Applied again. */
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

export type ResumptionCommand = OperatorCommand & {
  readonly order: Extract<Operation, { type: 'reset' | 'prepareResume' | 'resume' }>
}

export function isResumption(command: Command): command is ResumptionCommand {
  if (command.kind !== 'operator') return false
  const { order } = command
  return order.type === 'reset'
    ? order.end !== undefined
    : order.type === 'prepareResume' || order.type === 'resume'
}

/** Whether the actor was stopped by the one that waits for it. If that one has failed, its retry resumes both. */
export function wasStoppedByWaiter({ status, child, link, cancelled }: ActorRecord): boolean {
  if (status === 'active') return false
  return child === undefined ? link !== undefined && cancelled !== undefined : status === 'stopped'
}

/** Identifies one end of an actor. It changes when the actor is reset or started again, but not with commands that it ignores. */
export function endOf({ incarnation, status, epoch, timer, state }: ActorRecord): string {
  return `${incarnation}.${status}.${epoch}.${timer}.${createHash('sha256').update(joined(state)).digest('base64url')}`
}
