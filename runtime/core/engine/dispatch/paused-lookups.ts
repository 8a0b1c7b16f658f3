/**
 * Lets a paused call find out its own outcome. Suppose that a charge with a `lookup` has failed for 23 hours:
 * 1. The call is paused (key-expiry.ts), with a time in `lookupAt`. Until then it is listed as retrying.
 * 2. At that time its lookup runs (lookups.ts). A result or `'noEffect'` becomes a settlement.
 * 3. If the lookup throws or cannot tell, the call is paused again with that error, and is now listed as paused.
 *
 * A call with `once` and a `lookup` enters at 1 in place of its error, if its attempt has had no answer. If its
 * function has thrown that error, `'noEffect'` fails the call with it. Otherwise a permanent status 500 would be
 * repeated forever.
 */

import type { ErrorValue } from '#actors/errors/errors.ts'
import type { Command, InvocationToken, OperationOf } from '#actors/model/command.ts'
import type { LookupAnswer } from '#actors/model/logic.ts'
import { type Invocation, invocationIn, mayHaveReadKey, type Task } from '#actors/model/record.ts'
import { type Delivery, isProvisional } from '#actors/ports/inbox.ts'
import { defined } from '#actors/util/defined.ts'
import type { Host, Steps } from '../commit/extension.ts'
import type { ShardOptions } from '../ports/shard-options.ts'
import { answerOf } from '../step/calls/attempt-answer.ts'
import { idempotencyKeyOf, isSettlement, nameOf, reportCommand } from '../step/calls/attempt-commands.ts'
import { taskFor } from '../step/calls/attempt-operations.ts'
import { activityOf } from '../step/calls/policies.ts'
import { presentActivityOf } from '../step/calls/present-activity.ts'
import { canPause } from '../step/calls/settled-calls.ts'
import { type Doubt, LOOKUP_DELAY_MS, type Lookups, mayStoreUnanswered } from './lookups.ts'

const CANNOT_TELL: ErrorValue = {
  name: 'OutcomeUnknown',
  code: 'OutcomeUnknown',
  message: 'its lookup cannot tell whether it has taken effect',
}

type LookupHost = Pick<Host, 'read' | 'submit'> & { deliver(delivery: Delivery): void }

export class PausedLookups {
  readonly #options: ShardOptions
  readonly #host: LookupHost
  readonly #lookups: Lookups

  constructor(options: ShardOptions, host: LookupHost, lookups: Lookups) {
    this.#options = options
    this.#host = host
    this.#lookups = lookups
  }

  /** Pauses a call with `once` and a `lookup`, in place of a failure without an answer. */
  pauseIfUnknown(command: Command, delivery: Delivery | undefined, steps: Steps): boolean {
    if (command.kind !== 'result' || command.outcome.status !== 'error') return false
    const { token, outcome } = command
    const { error, ends, isKeyUnread } = outcome
    if (ends !== undefined || isSettlement(command) || answerOf(error) !== 'unanswered') return false
    const isThrown = error.code !== 'OutcomeUnknown' && error.code !== 'Timeout'
    if (isThrown && !mayStoreUnanswered(this.#options)) return false
    const actor = steps.open.tryActor(token.actor)
    const invocation = actor && invocationIn(actor.record.invocations, token)
    if (invocation === undefined || !activityOf(actor!.binding.logic, invocation)?.policy.once) return false
    const lookupAt = steps.open.now + LOOKUP_DELAY_MS
    // If `overallMs` leaves no time for the lookup, the code gets the error now, and the call is listed as in doubt.
    if (lookupAt >= invocation.deadlineAt) return false
    const pause = {
      type: 'pauseCall',
      token,
      error,
      after: 'attempt',
      lookupAt,
      ...defined({ isKeyUnread }),
      ...(isThrown && { isThrown }),
    } as const
    if (!canPause(actor!.record, pause) || !presentActivityOf(actor!, invocation)?.policy.lookup) return false
    const operation = steps.observe(reportCommand(pause, command.trace))
    steps.record(steps.step(operation), operation, delivery)
    return true
  }

  /** Schedules the lookup of a paused task. Without `lookupAt`, the lookup has thrown, or is new in this deploy. */
  note(token: InvocationToken, { lookupAt }: Task, { src, trace }: Invocation): void {
    if (lookupAt === Number.POSITIVE_INFINITY) return
    const pauseAgain = (fields: Pick<OperationOf<'pauseCall'>, 'error' | 'lookupAt'>) =>
      this.#host.submit(reportCommand({ type: 'pauseCall', token, after: 'lookup', ...fields }, trace))
    this.#lookups.add(nameOf(token), lookupAt ?? this.#options.clock.now() + LOOKUP_DELAY_MS, {
      actor: token.actor,
      activity: src,
      find: () => this.#find(token),
      answered: answer =>
        answer === 'unknown'
          ? pauseAgain({ error: CANNOT_TELL, lookupAt: Number.POSITIVE_INFINITY })
          : this.#settle(token, answer),
      failed: error =>
        pauseAgain({ error: { ...error, message: `its lookup has failed: ${error.message}` } }),
    })
  }

  #find(token: InvocationToken): Doubt | undefined {
    const actor = this.#host.read(token.actor)
    const task = actor && taskFor(actor.record, token)
    // The end of a quarantine dispatches the actor again, which schedules another lookup.
    if (actor === undefined || task?.state !== 'paused' || actor.record.quarantine !== undefined)
      return undefined
    const invocation = invocationIn(actor.record.invocations, token)!
    const source = presentActivityOf(actor, invocation)
    // A call that waits for a lookup which a deploy has removed gets the answer `'unknown'`, so that it is listed.
    if (source?.policy.lookup === undefined && task.lookupAt === undefined) return undefined
    const idempotencyKey = mayHaveReadKey(task)
      ? idempotencyKeyOf(actor.record, invocation, token.task)
      : undefined
    return { token, src: invocation.src, source, input: task.input ?? source?.gainedInput, idempotencyKey }
  }

  /** Rejects if the settlement is refused, as it is if the actor's code throws on the result. */
  #settle(token: InvocationToken, answer: Exclude<LookupAnswer, 'unknown'>): Promise<void> | undefined {
    const { actor: target, task: item, attempt: pausedAttempt } = token
    const record = this.#host.read(target)?.record
    const task = record && taskFor(record, token)
    if (record === undefined || task === undefined) return undefined
    const { id: call, startedAt: since } = invocationIn(record.invocations, token)!
    const settlement =
      answer === 'noEffect'
        ? ({
            as: task.thrownError === undefined ? 'newKey' : 'failed',
            reason: 'its lookup has found no effect',
          } as const)
        : ({ as: 'done', reason: 'its lookup has found the result', result: answer.result } as const)
    const order = { type: 'settle', call, item, since, pausedAttempt, ...settlement } as const
    const commandId = `${nameOf(token)}.lookup.${record.seq}`
    return new Promise((resolve, reject) =>
      this.#host.deliver({
        command: { kind: 'operator', commandId, sender: target, target, order },
        bytes: 0,
        wantsNoReply: true,
        respond(outcome) {
          if (!isProvisional(outcome)) outcome.ok ? resolve() : reject(outcome.error)
        },
      }),
    )
  }
}
