/**
 * Waits for a workflow's reply to a call. The reply is part of the workflow's state (machines/workflow/calls.ts), so any
 * process that can follow the actor can read it, without the workflow's code.
 */
import { normalize, toErrorValue } from '../../../actors/codec/codec.js'
import { type ErrorValue, NoReplyError, RemovedError } from '../../../actors/errors/errors.js'
import { stepFailed } from '../../../actors/errors/wire-error.js'
import type { Address } from '../../../actors/model/address.js'
import type { ActorStatus } from '../../../actors/model/logic.js'
import type { AppliedCommand } from '../../../actors/ports/inbox.js'
import { readableState, readerOf } from '../../../machines/index.js'
import type { ActorService, CommittedState } from './service.js'
import { type WaitOptions, wait } from './wait.js'

interface CalledState {
  readonly state: Uint8Array
  readonly status: ActorStatus
  readonly seq: number
  readonly failure?: ErrorValue | undefined
}

export type CallOutcome = { readonly reply: unknown } | { readonly error: Error }

/** What a state at or after a call says about it; undefined while the reply may still come. */
export function callOutcome(address: Address, id: string, called: CalledState): CallOutcome | undefined {
  const { state, status, seq, failure } = called
  const call = readerOf(state)?.calls(state).get(id)
  const none = (why: string, cause?: ErrorValue) => ({
    error: new NoReplyError(address, id, why, status, cause),
  })
  if (call?.status === 'replied') return { reply: normalize(call.value) }
  if (call?.status === 'expired') return none('the workflow replied, but the reply is no longer kept')
  if (call?.status === 'unanswered')
    return none('the workflow received the event, and was continued as new or upgraded before it replied')
  if (status === 'error') {
    const error = toErrorValue(readableState(state).error)
    return none(
      `the workflow has ended without replying, with the error ${error.name}: ${error.message}. ` +
        'If it is retried, repeat the call under the same id',
      error,
    )
  }
  if (status !== 'active') return none(`the workflow has ended without replying, in status '${status}'`)
  if (call === undefined) return none('the workflow was reset, or the reply is no longer kept')
  return failure && { error: stepFailed(address, seq, failure) }
}

export function replyIn(outcome: CallOutcome): unknown {
  if ('error' in outcome) throw outcome.error
  return outcome.reply
}

/**
 * The reply to a call that was applied. Reads the history only if the present state no longer has the reply, so that many
 * waiting callers cost little.
 * @throws NoReplyError, TimeoutError, RemovedError, StepFailedError
 */
export async function awaitReply(
  address: Address,
  service: ActorService,
  applied: AppliedCommand,
  waiting: WaitOptions,
): Promise<unknown> {
  const outcomeIn = (committed: CommittedState) => {
    const { state, seq, failure, outline } = committed
    if (seq < applied.seq) return undefined
    const { status } = outline ?? committed.snapshot
    return callOutcome(address, applied.commandId, { state, seq, failure, status })
  }
  const first = outcomeIn(applied)
  // The result of a repeated command may have a later state than its own.
  if (first !== undefined && ('reply' in first || !applied.duplicate)) return replyIn(first)
  const outcomeUntil = async (now: CommittedState | undefined) => {
    if (now === undefined) throw new RemovedError(address)
    const present = outcomeIn(now)
    if (present === undefined || 'reply' in present) return present
    for await (const committed of service.states(address, applied.seq)) {
      const earlier = outcomeIn(committed)
      if (earlier !== undefined && ('reply' in earlier || committed.failure === undefined)) return earlier
    }
    return present
  }
  const outcome = await wait<CallOutcome>(waiting, (resolve, reject) => {
    // What is committed later counts only if the call is still pending now.
    const later = (end: () => void) => void judged.then(end, reject)
    const listener = (committed: CommittedState) => {
      try {
        const found = outcomeIn(committed)
        if (found !== undefined) later(() => resolve(found))
      } catch (error) {
        reject(error)
      }
    }
    const { now, stop } = service.watch(address, listener, error =>
      later(() => reject(error ?? new RemovedError(address))),
    )
    const judged = now.then(outcomeUntil).then(found => found && resolve(found), reject)
    return stop
  })
  return replyIn(outcome)
}
