/**
 * Keeps the default timeout of an ask from counting downtime, a failover or a backlog.
 *
 * When that timeout is due, the ask does not fail yet. Instead the asking actor sends the operation `checkAsk` to the
 * asked actor, on the same way that the ask went. The shard of the asked actor replies with the timeout error, unless
 * the ask is still queued, or waits for a fix or for the release of a quarantine. The asking actor repeats the check at
 * growing intervals until it has a result.
 *
 * Invariant: messages between two actors keep their order. So if the ask was answered, the answer arrives before the
 * timeout error, which is then dropped.
 */

import { type Address, addressOf, isKey } from '#actors/model/address.ts'
import type { Command, InvocationToken, OperationOf, ResultCommand } from '#actors/model/command.ts'
import { invocationIn } from '#actors/model/record.ts'
import { carried } from '#actors/model/trace-context.ts'
import type { Delivery } from '#actors/ports/inbox.ts'
import type { Steps } from '../commit/extension.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import { orphanedEventError, refuse } from '../commit/unapplied.ts'
import { currentTask } from '../step/apply-result.ts'
import { noAnswer, reportCommand } from '../step/calls/attempt-commands.ts'
import { sourceOf, taskSource } from '../step/calls/policies.ts'

/** Whether the ask waits outside the record of its actor: for room, or for a member that has the code. */
export type IsQueued = (asked: Address, token: InvocationToken) => boolean

/** Replies with the timeout error, unless the ask may still take effect. */
export function checkAsk(
  command: Command,
  { token, timeoutMs }: OperationOf<'checkAsk'>,
  delivery: Delivery | undefined,
  steps: Steps,
  isQueued: IsQueued,
): void {
  // The target is the asked actor, and so the sender of the timeout error.
  const { target: sender, commandId: id } = command
  // This ends a suspension that a deploy has fixed.
  steps.prepare(command)
  const actor = steps.open.tryActor(sender)
  // The ask goes on waiting as long as its event may still take effect. A suspension is stored as a quarantine.
  const waits = actor?.record.quarantine !== undefined || isQueued(sender, token)
  const envelope = { commandId: `${id}.late`, sender, target: token.actor, ...carried(command.trace) }
  if (!waits) steps.open.send({ kind: 'result', ...envelope, token, outcome: noAnswer(timeoutMs) })
  // The check itself makes no entry.
  steps.record({ kind: 'dropped' }, command, delivery)
}

/**
 * Refuses a held ask whose actor has been terminated meanwhile, and returns whether it has done so. The ask would
 * otherwise get a selector's value, as if its event had been applied.
 */
export function refuseIfStopped(command: Command, open: OpenCommit): boolean {
  if (command.kind !== 'message' || !command.ask?.mayWait || command.isCall) return false
  const isStopped = open.tryActor(command.target)?.record.status === 'stopped'
  // The asking actor gets the error as its result, so there is no delivery to reply to, and no dead letter.
  if (isStopped) refuse(open, command, undefined, orphanedEventError(command), false)
  return isStopped
}

/** If the result is the default timeout of an ask, steps `extendAsk` in its place. */
export function extendIfDefault({ commandId, token, trace }: ResultCommand, steps: Steps): boolean {
  const { open } = steps
  // A timeout that the engine has made has an id with this ending (inbox/due-actors.ts).
  if (!commandId.endsWith(`.due.${token.attempt}`)) return false
  const { record, binding } = open.tryActor(token.actor) ?? {}
  if (record === undefined || binding === undefined || open.options.time === 'event') return false
  const task = currentTask(record.invocations, token)
  if (task?.state !== 'asked') return false
  // Without the actor's code, it is unknown whether the timeout is the default. The task is due again when the
  // suspension ends.
  if (binding.hasNoCode && record.quarantine !== undefined) return true
  const source = taskSource(sourceOf(binding.logic, invocationIn(record.invocations, token)!))
  // The input of an ask has the key of the asked actor.
  const { key } = Object(task.input)
  if (source?.kind !== 'ask' || !source.hasDefaultTimeout || !isKey(key)) return false
  steps.take(reportCommand({ type: 'extendAsk', token, asked: addressOf(source.actorType, key) }, trace))
  return true
}
