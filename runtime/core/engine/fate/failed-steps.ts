/**
 * Suspends an actor whose step has met a bug (step/held/suspension.ts), so that the command can wait for the fix.
 *
 * A child whose first step has a bug has no record yet in which to hold commands. So its parent is suspended instead,
 * and holds the commands for that child.
 */

import { commandAsEvent } from '#actors/contract/command-as-event.ts'
import { SuspendedError, type TracedErrorValue } from '#actors/errors/errors.ts'
import { parentOf } from '#actors/model/address.ts'
import type { Command } from '#actors/model/command.ts'
import { type ActorRecord, invocationIn } from '#actors/model/record.ts'
import { itemIn } from '#actors/util/shared-list.ts'
import type { Steps } from '../commit/extension.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import { type ActorInstance, isWorkflow } from '../step/actor-instance.ts'
import { awaits } from '../step/apply-result.ts'
import { isSettlement, reportCommand } from '../step/calls/attempt-commands.ts'
import { spawnIn, suspendCommand } from '../step/held/suspension.ts'
import type { StepResult } from '../step/step-result.ts'
import type { Sender } from './sender.ts'

const CLIENTS: readonly Sender[] = ['send', 'ask', 'batch', 'crashed']

/** Returns the actor that was suspended before the command came: its target, or the parent that holds its start. */
export function findSuspended(
  open: OpenCommit,
  result: StepResult,
  command: Command,
): ActorInstance | undefined {
  if (result.kind === 'applied' || result.kind === 'startFailed') return undefined
  const isSuspended = result.kind === 'refused' && result.error instanceof SuspendedError
  return isSuspended ? open.tryActor(command.target) : parentHoldingStart(open, command)
}

/** Suspends an actor if the command's step has met a bug, and returns that actor. */
export function suspendIfBug(
  steps: Steps,
  result: StepResult,
  command: Command,
  sender: Sender,
): ActorInstance | undefined {
  // A `fault` is set only if a step of a user's actor has thrown.
  const fault = 'fault' in result ? result.fault : undefined
  // The operator who retries a dead letter gets the error.
  if (fault?.isBug !== true || sender === 'retried') return undefined
  // If a client waits for the event, a machine or store gives it the error and goes on. A workflow is suspended all
  // the same.
  const isEventOfClient = command.kind === 'message' && CLIENTS.includes(sender)
  if (isEventOfClient && !isWorkflow(steps.open.tryActor(command.target)?.binding.logic)) return undefined
  return suspendFor(steps, result, command, fault.error)
}

/**
 * Pauses a call again if the actor's code has thrown on the result that an operator has settled it with. No deploy
 * could repair a wrong result, so the call waits for a better one. Returns whether it has paused the call.
 */
export function pauseIfSettled(steps: Steps, result: StepResult, command: Command): boolean {
  const thrown = result.kind === 'applied' ? result.thrown : undefined
  if (thrown === undefined || command.kind !== 'result' || !isSettlement(command)) return false
  const error = {
    name: thrown.name,
    message: `the code has thrown on the settled outcome: ${thrown.message}`,
  }
  const pause = reportCommand({ type: 'pauseCall', token: command.token, error }, command.trace)
  recordBefore(steps, pause, command, result)
  return true
}

/**
 * The suspended actor has no room for the command, which therefore becomes a dead letter. If a fix then resumed the
 * actor by itself, later commands and timers would pass that letter. So from now on only an operator may resume it.
 */
export function requireOperator(
  steps: Steps,
  { record }: ActorInstance,
  command: Command,
  refusal: StepResult,
): void {
  const error = record.quarantine?.suspension?.error
  if (error !== undefined)
    recordBefore(steps, suspendCommand(record, error, { needsOperator: true }), command, refusal)
}

/**
 * Suspends the command's target for a bug, or its parent if the bug is in a child's first step. Returns the suspended
 * actor, or undefined if no actor was suspended.
 */
function suspendFor(
  steps: Steps,
  failure: StepResult,
  command: Command,
  error: TracedErrorValue,
): ActorInstance | undefined {
  // A `spawn` is the first step of a child, and its token names the parent. A parent that no longer waits for that
  // child is not suspended.
  const spawn = spawnIn(command)
  const address = spawn?.token.actor ?? command.target
  const actor = steps.open.tryActor(address)
  if (actor === undefined || (spawn !== undefined && !awaits(actor, spawn))) return undefined
  const details = { source: sourceOf(actor.record, command), commandId: command.commandId }
  recordBefore(steps, suspendCommand(actor.record, error, details), command, failure)
  // The step has replaced the actor, so it is read again. A suspension is stored in the field `quarantine`.
  const suspended = steps.open.tryActor(address)
  return suspended?.record.quarantine && suspended
}

/**
 * Records an operation while `command` is being stepped. The observer follows one step at a time, so it sees that
 * command twice.
 */
function recordBefore(steps: Steps, operation: Command, command: Command, resultSoFar: StepResult): void {
  steps.open.observer?.stepped(command, resultSoFar)
  const observed = steps.observe(operation)
  steps.record(steps.step(observed), observed)
  steps.observe(command)
}

/** The name of the activity or child that the command is about, or else the type of its event. */
function sourceOf({ invocations, children }: ActorRecord, command: Command): string {
  const token = command.kind === 'result' ? command.token : spawnIn(command)?.token
  const work = token && (invocationIn(invocations, token) ?? itemIn(children, token.id))
  return work?.src ?? commandAsEvent(command).type
}

/** Returns the suspended parent that holds the start of the command's target, and so must hold this command too. */
function parentHoldingStart(open: OpenCommit, command: Command): ActorInstance | undefined {
  // Only the messages for the child and its stop wait with its start.
  const isKept = command.kind === 'message' || (command.kind === 'operator' && command.order.type === 'stop')
  const address = isKept ? parentOf(command.target) : undefined
  const parent = address === undefined ? undefined : open.tryActor(address)
  return parent?.record.quarantine?.held.some(({ target }) => target === command.target) ? parent : undefined
}
