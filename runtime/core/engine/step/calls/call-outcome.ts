/** Derives the outcome of a call from the state of the called workflow, for clients and calling actors. */

import { normalize, toErrorValue } from '#actors/codec/codec.ts'
import {
  CallRejectedError,
  type ErrorValue,
  howStopped,
  NoReplyError,
  type PerdureError,
  type StopReasons,
} from '#actors/errors/errors.ts'
import { errorAsData, errorOf } from '#actors/errors/wire-error.ts'
import type { Address } from '#actors/model/address.ts'
import type { ActorStatus, CallState } from '#actors/model/logic.ts'

export type CallOutcome = { readonly reply: unknown } | { readonly error: PerdureError }

/** The called workflow, in the state after the call or a later one. */
interface Callee {
  readonly address: Address
  readonly status: ActorStatus
  /** The error that ended the workflow, if it failed. */
  readonly error?: unknown
  /** Why the workflow was stopped, if it was. */
  readonly reasons?: StopReasons | undefined
}

/** Returns the reply or the error of a call, or undefined while the reply may still come. */
export function outcomeOfCall(
  id: string,
  call: CallState | undefined,
  callee: Callee,
): CallOutcome | undefined {
  const { address, status, reasons = {} } = callee
  const none = (why: string, cause?: ErrorValue | Error) => ({
    error: new NoReplyError(address, id, why, { status, ...reasons }, cause),
  })
  if (call?.status === 'replied') return { reply: normalize(call.value) }
  if (call?.error !== undefined)
    return { error: new CallRejectedError(address, id, errorOf(normalize(call.error))) }
  if (call?.status === 'expired') return none('the workflow replied, but the reply is no longer kept')
  if (call?.status === 'unanswered')
    return none('the workflow received the event, and was continued as new or upgraded before it replied')
  if (status === 'error') {
    const error = toErrorValue(callee.error)
    return none(
      `the workflow has ended without replying, with the error ${error.name}: ${error.message}. ` +
        'If it is retried, repeat the call under the same id',
      errorAsData(error),
    )
  }
  if (status !== 'active')
    return none(`the workflow has ended without replying, in status '${status}'${howStopped(reasons)}`)
  return call === undefined ? none('the workflow was reset, or the reply is no longer kept') : undefined
}
