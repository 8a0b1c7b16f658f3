/**
 * Commands that an actor holds in its record instead of applying them.
 *
 * Quarantine: a sender that waits for a reply gets an error at once. Commands without a waiting sender (stream
 * commands, commands from actors, results of its own work) are held, in order. So they move and are restored with the
 * actor, and need no action by the sender. Timers and attempts are already in the record.
 *
 * Successors: a parent may start a child at the address of one that is still running its clean-up. The new child starts
 * when the old one has ended. Until then the old record holds the `spawn` operation and the messages for the new child.
 *
 * Failed actors: see undelivered.ts.
 *
 * Invariants: holding a command runs none of the actor's logic; replaying the entries, including those with the outcome
 * `held`, gives the record.
 */

import { QuarantinedError } from '../../../actors/errors/errors.js'
import type { Limits } from '../../../actors/limits/limits.js'
import type { Command, InvocationToken, Operation } from '../../../actors/model/command.js'
import { FORMAT_OF } from '../../../actors/model/formats.js'
import { isCancellable } from '../../../actors/model/logic.js'
import { type ActorRecord, isInstance } from '../../../actors/model/record.js'
import type { ActorInstance, Binding } from './actor-instance.js'
import type { Application, StepDeps } from './application.js'
import { parkResult } from './apply-result.js'
import { Draft } from './draft.js'

/** Operations that are applied during quarantine: they end the actor, or only update its record. */
const APPLIED_OPERATIONS: ReadonlySet<Operation['type']> = new Set([
  'release',
  'terminate',
  'stop',
  'watch',
  'recover',
  'away',
  'gone',
  'handOff',
  'beat',
  'unclaim',
])
/** Operations that are dropped, since they are issued again after the release. */
const DROPPED_OPERATIONS: ReadonlySet<Operation['type']> = new Set(['attempt', 'claim', 'quarantine'])

/** The result of a command to a quarantined actor; undefined when the command is applied as usual. */
export function duringQuarantine(
  { record, binding }: ActorInstance,
  command: Command,
): Application | undefined {
  if (record.quarantine === undefined) return undefined
  if (command.kind === 'timer') return { kind: 'dropped' }
  if (command.kind === 'operator') {
    if (APPLIED_OPERATIONS.has(command.order.type) && !runsCleanUp(command.order, binding)) return undefined
    if (DROPPED_OPERATIONS.has(command.order.type)) return { kind: 'dropped' }
  }
  return { kind: 'refused', error: new QuarantinedError(record.address, record.quarantine.reason) }
}

function runsCleanUp(order: Operation, binding: Binding): boolean {
  return order.type === 'stop' && order.cleansUp === true && isCancellable(binding)
}

/** Whether to hold a refused command. @param expectsReply whether a sender waits for the reply. */
export function shouldHold(
  { record }: ActorInstance,
  command: Command,
  expectsReply: boolean,
  limits: Limits,
): boolean {
  const { quarantine } = record
  if (quarantine === undefined) return false
  // Always held: results are sent only once, and their number is limited by the actor's invocations.
  if (command.kind === 'result') return true
  if (expectsReply || (command.kind === 'message' && command.ask !== undefined)) return false
  return quarantine.held.length < limits.heldCommandsMax
}

/** Adds the command to the actor's record, for its release, its successor or its retry. @throws TooLargeError when the record would exceed its limit. */
export function hold(before: ActorInstance, command: Command, at: number, deps: StepDeps): Application {
  const draft = new Draft(before, { ...deps, at, trace: command.trace })
  const { attempts: _, ...kept } = command
  const { quarantine, successor = [], undelivered = [] } = before.record
  if (isForSuccessor(before.record, command) && draft.mayUse(FORMAT_OF.successors))
    draft.successor = [...successor, kept]
  else if (quarantine !== undefined) draft.quarantine = { ...quarantine, held: [...quarantine.held, kept] }
  else if (draft.mayUse(FORMAT_OF.undeliveredCommands)) draft.undelivered = [...undelivered, kept]
  draft.addSize(kept)
  // The result is now stored in the record, so the attempt must not run again.
  if (command.kind === 'result') parkResult(draft, command.token)
  draft.assertFits()
  const { address, seq, position } = draft
  return {
    kind: 'applied',
    instance: draft.finish(),
    entry: draft.withFormat({ address, seq, position, at, command, outcome: 'held' }),
    sends: [],
    published: [],
    acts: [],
    outgoingBytes: 0,
    released: [],
    movedIds: [],
  }
}

/** Whether the command is for the child that follows this one at its address. */
export function isForSuccessor(record: ActorRecord, command: Command): boolean {
  if (record.child === undefined || record.status !== 'active') return false
  if (command.kind === 'operator') return command.order.type === 'spawn'
  const instance = command.kind === 'message' ? command.instance : undefined
  return record.successor !== undefined && instance !== undefined && !isInstance(record, instance)
}

/** The invocation of the child that waits to be started. */
export function successorToken({
  successor,
}: {
  readonly successor?: readonly Command[] | undefined
}): InvocationToken | undefined {
  const spawn = successor?.[0]
  return spawn?.kind === 'operator' && spawn.order.type === 'spawn' ? spawn.order.token : undefined
}
