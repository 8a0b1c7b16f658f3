/**
 * The steps of a suspension. A bug in an actor's own code stops the actor until the code is fixed. A suspension is
 * stored as a quarantine, so no timer fires and no attempt begins. Unlike a quarantine it leaves the children running,
 * and each held command has its time of arrival in `at`.
 *
 * The step that has failed leaves no entry. The history has the operation `suspend` instead, so it replays under the
 * fixed code too. fate/failed-steps.ts suspends actors, and recovery/suspended-actors.ts
 * resumes them.
 */

import { bugIn } from '#actors/errors/bugs.ts'
import {
  CountLimitError,
  type ErrorValue,
  OverloadedError,
  TooLargeError,
  type TracedErrorValue,
} from '#actors/errors/errors.ts'
import type { Command, OperationOf, OperatorCommand } from '#actors/model/command.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import { type ActorRecord, timerIn } from '#actors/model/record.ts'
import { isReservedType } from '#machines/index.ts'
import { type ActorInstance, isDelayedEvent, isWorkflow } from '../actor-instance.ts'
import { awaits, currentTask, isStopping } from '../apply-result.ts'
import { dropRepeatedCall } from '../calls/repeated-call.ts'
import { type Draft, invocationOf, replaceTask, sendResult } from '../draft.ts'
import { operationAfter } from '../own-operation.ts'
import { timerCommand } from '../timer-command.ts'
import { overflowIn } from './full-record.ts'

type Suspend = OperationOf<'suspend'>

const REASON_CHARS_MAX = 300

/**
 * Whether only a change of the actor's code can repair what its step has thrown.
 * @param draft as the step has left it
 */
export function isBug(draft: Draft, command: Command, thrown: unknown): boolean {
  if ([OverloadedError, TooLargeError, CountLimitError].some(limit => thrown instanceof limit)) return false
  const isOfWorkflow = isWorkflow(draft.binding.logic)
  const waitsForFix = bugIn(thrown) !== undefined && isWellFormed(draft, command)
  switch (command.kind) {
    case 'start':
      return false
    case 'message': {
      // A selector runs after the logic. Its name and its argument come from the sender, so not every error of it
      // is a bug, even in a workflow.
      const isOfSelector = command.ask?.selector !== undefined && draft.state !== draft.before.state
      const maySuspend =
        (isOfWorkflow && !isOfSelector) ||
        (waitsForFix && (command.ask === undefined || command.ask.mayWait === true))
      return maySuspend && !isReservedType(command.event.type) && command.delayMs === undefined
    }
    // The error of a machine's or store's own timer is a bug. An event that was sent with a delay comes from a sender,
    // so it has the rule of a message.
    case 'timer':
      return (
        isOfWorkflow ||
        waitsForFix ||
        !draft.before.record.timers.some(timer => timer.number === command.timer && isDelayedEvent(timer))
      )
    case 'result':
      return true
    case 'operator':
      return ['spawn', 'cancel', 'stop', 'overflow', 'fail'].includes(command.order.type)
  }
}

/**
 * Whether the command's event can be trusted, so that an error on it is not the fault of its sender. That is so if the
 * program's own code has made the event, if a schema has accepted it, or if the option `onBug` says so.
 */
function isWellFormed({ before, binding }: Draft, command: Command): boolean {
  if (binding.behavior.onBug === 'wait') return true
  if (command.kind === 'message' && command.sender !== undefined) return true
  const timer = command.kind === 'timer' ? timerIn(before.record, command.timer) : undefined
  const event = command.kind === 'message' ? command.event : timer?.event
  // The option `schemas` checks only the events of a root actor.
  const checked = before.record.child === undefined ? binding.behavior.checkedSchemas : undefined
  const schemas = [binding.parser?.schemas, checked]
  return event !== undefined && schemas.some(one => Object.hasOwn(one?.events ?? {}, event.type))
}

export function suspendCommand(
  record: ActorRecord,
  error: TracedErrorValue,
  details: Omit<Suspend, 'type' | 'error'> = {},
): OperatorCommand {
  return operationAfter(record, 'suspend', { type: 'suspend', error, ...details })
}

/**
 * Whether the operation `suspend` would change the actor. An actor that is suspended already may come to need an
 * operator.
 * It keeps its error, unless the operation names that suspension in `replaces`.
 */
export function canSuspend({ quarantine }: ActorRecord, { needsOperator, replaces }: Suspend): boolean {
  if (replaces !== undefined) return quarantine?.suspension?.seq === replaces
  if (quarantine?.suspension === undefined) return quarantine === undefined
  return needsOperator === true && quarantine.suspension.needsOperator !== true
}

export function suspend(draft: Draft, { type: _, error: traced, postponed = [], ...details }: Suspend): void {
  const { record } = draft
  const { quarantine, seq, position, at: since } = record
  // Only the entry holds the stack.
  const { stack: __, ...error } = traced
  const reason = `${error.name}: ${error.message}`.slice(0, REASON_CHARS_MAX).toWellFormed()
  // If the actor is suspended already, the fields of that suspension win, and only missing ones are added.
  const replaced = details.replaces === undefined ? undefined : { error, seq }
  const suspension = { error, seq, position, ...details, ...quarantine?.suspension, ...replaced }
  draft.addSize([reason, suspension])
  // These attempts could not begin, or have failed by the mistake that suspends the actor. They run under the same
  // number when the suspension ends.
  for (const token of postponed) {
    const task = awaits(draft, { token }) ? currentTask(record.invocations, token) : undefined
    if ((task?.state === 'ready' || task?.state === 'started') && !isStopping(record, token))
      replaceTask(draft, invocationOf(draft, token), token.task, { ...task, state: 'waiting', dueAt: since })
  }
  record.quarantine = { reason, since, held: [], ...quarantine, ...(replaced && { reason }), suspension }
}

/** Ends a quarantine or a suspension, and releases the commands that it has held. */
export function endQuarantine(draft: Draft): void {
  draft.released = [...draft.released, ...commandsToRelease(draft.record)]
  if (draft.record.quarantine !== undefined) dropRepeatedCall(draft)
  delete draft.record.quarantine
}

/**
 * The held commands in their order. After a suspension, each timer that is due comes before the commands that arrived
 * after its time.
 */
export function commandsToRelease(record: ActorRecord): readonly Command[] {
  const { held = [], suspension } = record.quarantine ?? {}
  const latestFirst = record.timers
    .filter(({ dueAt }) => suspension !== undefined && dueAt <= record.at)
    .sort((a, b) => b.dueAt - a.dueAt || b.number - a.number)
  const commands: Command[] = []
  const addTimersUntil = (time: number): void => {
    while (latestFirst.length > 0 && latestFirst.at(-1)!.dueAt <= time)
      commands.push(timerCommand(record, latestFirst.pop()!))
  }
  for (const command of held) {
    addTimersUntil(command.at ?? record.at)
    // A parent holds the `spawn` of a child whose first step has a bug. It is dropped if that child is no longer
    // awaited.
    const spawn = spawnIn(command)
    if (spawn === undefined || awaits({ record }, spawn)) commands.push(command)
  }
  addTimersUntil(record.at)
  return commands
}

export function spawnIn(command: Command): OperationOf<'spawn'> | undefined {
  return command.kind === 'operator' && command.order.type === 'spawn' ? command.order : undefined
}

/** Ends the suspension without the command that has caused it. Whatever waits for that command gets an error. */
export function dropCommand(draft: Draft): void {
  const { commandId, error } = draft.record.quarantine!.suspension!
  const message = `an operator dropped the command on which ${draft.record.address} was suspended: ${error.message}`
  const overflow = overflowIn(draft.record)
  endQuarantine(draft)
  draft.released = draft.released.flatMap(command =>
    command.commandId === commandId
      ? drop(draft, command, { name: 'Error', code: 'StepFailed', message })
      : command,
  )
  // The workflow was suspended because its record is full. It is given up: first of all it compensates, and fails.
  if (overflow !== undefined && draft.format >= PAST_FORMAT_OF.fullRecords) {
    const { address: target, incarnation, seq, at } = draft.record
    const stop = failCommand({ target, at, commandId: `${target}.${incarnation}.${seq}` }, overflow)
    draft.released = [stop, ...draft.released]
  }
}

function failCommand(
  { target, commandId, at }: Pick<Command, 'target' | 'commandId' | 'at'>,
  error: ErrorValue,
): Command {
  const order = { type: 'fail', error } as const
  return { kind: 'operator', commandId: `${commandId}.fail`, sender: target, target, at, order }
}

/** Returns the commands that take the place of the dropped command. */
function drop(draft: Draft, command: Command, error: ErrorValue): readonly Command[] {
  const failure = { status: 'error', error, retry: false } as const
  if (command.kind === 'result' && command.outcome.status !== 'snapshot') {
    // A dropped success becomes an error of its invocation. A dropped error ends the actor, since code that has thrown
    // on one error would throw on the next one too.
    const ends = command.outcome.status === 'error' ? 'actor' : 'invocation'
    if (ends === 'invocation' || !draft.binding.logic.compensations?.count(draft.state, command.target))
      return [{ ...command, outcome: { ...failure, ends } }]
    // The workflow has compensations, which must run before it ends. The operation `fail` stops the run first, so the
    // result only ends the wait for its call.
    return [failCommand(command, error), command]
  }
  if (command.kind === 'timer')
    draft.record.timers = draft.record.timers.filter(({ number }) => number !== command.timer)
  const waiting = command.kind === 'message' ? command.ask?.replyTo : spawnIn(command)?.token
  if (waiting !== undefined) sendResult(draft, waiting, failure)
  return []
}

/**
 * Whether the command must get an error at once, instead of being held by the suspended actor.
 *
 * Suppose an ask that may wait (`mayWait`) has suspended a machine or store, and an ask with a short timeout follows.
 * Had the second ask met the bug first, it would have got the error, and suspended nothing. If it were held, its sender
 * would give up, and its event would still take effect after the fix.
 */
export function cannotWaitForFix(command: Command, { record, binding }: ActorInstance): boolean {
  if (command.kind !== 'message' || command.ask?.selector === undefined || command.ask.mayWait) return false
  const { held, suspension } = record.quarantine ?? {}
  const cause = held?.find(({ commandId }) => commandId === suspension?.commandId)
  return !isWorkflow(binding.logic) && cause?.kind === 'message' && cause.ask !== undefined
}
