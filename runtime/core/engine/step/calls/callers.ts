/**
 * The actors that wait for a workflow's replies to their `calls`. The workflow's record has their tokens, and its state
 * has the calls.
 *
 * Invariant: after every step, each caller in the record has a call that is pending. All others have got a result,
 * however the call or the workflow has ended. A reset or a fork brings back no caller, since they are no part of the
 * state.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import { stopReasonsOf } from '#actors/errors/errors.ts'
import type { Command, InvocationToken, MessageCommand, Outcome } from '#actors/model/command.ts'
import type { CallState } from '#actors/model/logic.ts'
import type { ActorInstance } from '../actor-instance.ts'
import { type Draft, sendResult } from '../draft.ts'
import { type CallOutcome, outcomeOfCall } from './call-outcome.ts'

type Callee = Pick<ActorInstance, 'record' | 'binding' | 'state'>

export type ActorCall = MessageCommand & Required<Pick<MessageCommand, 'ask'>>

/**
 * Whether the command is a call from another actor. A retry of that actor sends it again, under the same id.
 */
export function isActorCall(command: Command): command is ActorCall {
  return command.kind === 'message' && command.isCall === true && command.ask !== undefined
}

/**
 * Registers the token under which an actor waits for the reply to its call. A repeated call replaces its earlier token.
 */
export function addCaller(draft: Draft, id: string, token: InvocationToken): void {
  const { callers = [] } = draft.record
  const caller = { id, token }
  draft.addSize(caller)
  draft.record.callers = [...callers.filter(caller => caller.id !== id), caller]
}

/** Sends their results to the callers whose calls are no longer pending. */
export function replyToCallers(draft: Draft): void {
  const { record, binding } = draft
  const { callers = [] } = record
  // Without the workflow's code its calls cannot be looked up, and every caller would be told that its call is gone.
  if (binding.hasNoCode && record.status === 'active') return
  const waiting = callers.filter(({ id, token }) => {
    const outcome = outcomeIn(draft, id)
    if (outcome !== undefined) sendResult(draft, token, sentResult(draft, outcome))
    return outcome === undefined
  })
  if (waiting.length === 0) delete record.callers
  else if (waiting.length < callers.length) record.callers = waiting
}

/** Finds a call in the workflow's state. A call whose reply has expired counts as missing. */
export function keptCall({ binding, state }: Callee, id: string): CallState | undefined {
  const call = binding.logic.findCall?.(state, id)
  return call?.status === 'expired' ? undefined : call
}

/** Returns the reply or the error of the call with that id, or undefined while the reply may still come. */
export function outcomeIn({ record, binding, state }: Callee, id: string): CallOutcome | undefined {
  const { address, status } = record
  const call = binding.logic.findCall?.(state, id)
  if (status === 'active' && call?.status === 'pending') return undefined
  return outcomeOfCall(id, call, {
    address,
    status,
    error: status === 'error' ? binding.logic.snapshot(state).error : undefined,
    reasons: status === 'stopped' ? stopReasonsOf(record) : undefined,
  })
}

export function resultOfCall(outcome: CallOutcome): Outcome {
  return 'error' in outcome ? failure(outcome.error) : { status: 'done', output: outcome.reply }
}

/**
 * Converts a call's outcome to the result for its caller. A reply that is too large fails the caller, and not the step
 * of the workflow.
 */
function sentResult(draft: Draft, outcome: CallOutcome): Outcome {
  try {
    return resultOfCall('error' in outcome ? outcome : { reply: draft.stored('its reply', outcome.reply) })
  } catch (error) {
    return failure(error)
  }
}

function failure(error: unknown): Outcome {
  return { status: 'error', error: toErrorValue(error), retry: false }
}
