/**
 * The two operations on a dead letter: `redrive`, which applies its command again (`perdure dead retry`), and `drop`,
 * which deletes it. They work even if the letter's actor does not exist.
 *
 * Invariant: a dead letter is removed once, by the commit that records the outcome of its redrive or drop.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import { DOUBLE_CLICK } from '#actors/errors/double-click.ts'
import { DeadLetterNotFoundError } from '#actors/errors/errors.ts'
import { isNotice, NOT_RETRIED } from '#actors/errors/notices.ts'
import { stepFailed } from '#actors/errors/wire-error.ts'
import type { Command, InvocationToken } from '#actors/model/command.ts'
import type { CommandOutcome } from '#actors/ports/inbox.ts'
import { defined } from '#actors/util/defined.ts'
import type { Steps } from '../commit/extension.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import { addDeadLetter, refusedBy } from '../commit/unapplied.ts'
import type { DeadLetterCommand } from '../step/apply-operation.ts'
import { awaits } from '../step/apply-result.ts'
import { isDoubleClick, markIfDeferrable } from '../step/held/deferred-events.ts'
import { repetition } from '../step/recent-commands.ts'
import { isHandled, type StepResult } from '../step/step-result.ts'
import { carryOutFate } from './carry-out.ts'
import { doubleClickError, notHandled } from './errors.ts'

const RETRY = { wasHeld: false, isRetry: true } as const

/** Drops or redrives a dead letter, and returns the reply. If the redriven command has no effect, the letter stays. */
export function resolveDeadLetter(request: DeadLetterCommand, stepper: Steps): CommandOutcome {
  const { open } = stepper
  const { order: operation, target, commandId } = request
  const { letter: id } = operation
  const letter = open.resolvedLetters.has(id) ? undefined : open.base.state.letter(id)
  if (letter?.command.target !== target) return { ok: false, error: new DeadLetterNotFoundError(id) }
  if (operation.type === 'drop') {
    open.resolvedLetters.set(id, { id, how: 'dropped', ...defined({ reason: operation.reason }) })
    stepper.tookEffect(request)
    return { ok: true, letter: { commandId, position: open.position, handled: true } }
  }
  if (isNotice(letter.error)) return { ok: false, error: notHandled(letter.command, NOT_RETRIED) }
  // These fields describe the earlier delivery, and are left out. For example, `attempts` is the command's count of
  // crashes, which starts at zero again.
  const { attempts: _, unheard: __, callerVersion: ___, redriven: ____, ...original } = letter.command
  if (wasAppliedSince(original, open)) {
    open.resolvedLetters.set(id, { id, how: 'redriven' })
    stepper.tookEffect(request)
    return { ok: true, letter: { commandId, position: open.position, handled: true } }
  }
  // Both halves of a double click may have become dead letters for another reason, such as a bug. The machine
  // need not be busy now, since that only depends on how fast the letters are retried.
  const actor = original.kind === 'message' ? open.tryActor(target) : undefined
  const marked = actor
    ? markIfDeferrable(original, actor, open.stepDeps(), original.at ?? letter.at)
    : original
  if (
    actor &&
    marked.kind === 'message' &&
    letter.error.name !== DOUBLE_CLICK &&
    isDoubleClick(actor, marked)
  ) {
    // The letter is replaced by one with the error `DOUBLE_CLICK`. If the operator retries that one too, it is applied.
    const error = doubleClickError(marked, marked.event.type)
    open.resolvedLetters.set(id, { id, how: 'redriven' })
    stepper.tookEffect(request)
    addDeadLetter(open, marked, toErrorValue(error))
    return { ok: false, error }
  }
  // An event takes effect now. At its old time, the deadlines that it sets could be over already.
  const { at: _at, ...timeless } = marked
  const isOfPresent = marked.kind === 'message' && open.options.time !== 'event'
  const command = stepper.observe({ ...(isOfPresent ? timeless : marked), redriven: letter.id })
  const stepped = stepAgain(command, stepper)
  const stepResult = isHandled(stepped) ? stepped : carryOutFate(stepper, stepped, command, RETRY)
  if (stepResult.kind === 'refused') {
    open.observer?.stepped(command, stepResult)
    return { ok: false, error: stepResult.error }
  }
  open.resolvedLetters.set(id, { id, how: 'redriven' })
  stepper.tookEffect(request)
  stepper.record(stepResult, command)
  if (stepResult.kind === 'startFailed') return { ok: false, error: stepFailed(target, 1, stepResult.error) }
  if (stepResult.kind === 'applied' && stepResult.thrown !== undefined)
    return { ok: false, error: stepFailed(target, stepResult.entry.seq, stepResult.thrown) }
  const handled = isHandled(stepResult)
  const held = stepResult.kind === 'applied' && stepResult.entry.outcome === 'held'
  return { ok: true, letter: { commandId, position: open.position, handled, ...(held && { held }) } }
}

/**
 * Whether the letter's event has been applied or deferred since it became a dead letter. A refused event leaves its id
 * free, so its sender may have repeated it.
 */
function wasAppliedSince(command: Command, open: OpenCommit): boolean {
  const actor = command.kind === 'message' ? open.tryActor(command.target) : undefined
  const repeated = actor && repetition(actor, command, open.olderId)
  if (repeated?.kind !== 'repeated') return false
  return repeated.isHeld ?? (repeated.recent.handled && repeated.recent.error === undefined)
}

/** Applies a redriven command, unless the actor that had waited for it has already gone on (see `awaitingToken`). */
function stepAgain(command: Command, stepper: Steps): StepResult {
  const token = awaitingToken(command)
  if (token === undefined) return stepper.step(command)
  try {
    const asker = stepper.open.actor(token.actor)
    const isAwaited = asker !== undefined && awaits(asker, { token })
    return isAwaited ? stepper.step(command) : { kind: 'dropped' }
  } catch (error) {
    return refusedBy(error, token.actor)
  }
}

/**
 * The token under which another actor waits for this command: an ask, or the start of a child or linked actor. If that
 * actor has already handled the failure, a redrive would contradict what it has done since.
 */
function awaitingToken(command: Command): InvocationToken | undefined {
  if (command.kind === 'message') return command.ask?.replyTo
  if (command.kind === 'start') return command.link
  return command.kind === 'operator' && command.order.type === 'spawn' ? command.order.token : undefined
}
