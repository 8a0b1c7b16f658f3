/**
 * Fails a call whose input is too large, if the result of another call has led to it.
 *
 * Suppose a charge succeeds, and the actor then calls `ship` with too large an input. If that failed the step, the
 * charge would get the error, and would count as declined. So the step is kept, and only `ship` fails.
 *
 * A replay ignores limits. So the step adds the call to the record as a replay will, but sends nothing for it. The
 * error follows as the call's result, with an entry of its own, before an attempt can begin.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import { TooLargeError } from '#actors/errors/errors.ts'
import type { ResultCommand } from '#actors/model/command.ts'
import type { Effect } from '#actors/model/logic.ts'
import { carried } from '#actors/model/trace-context.ts'
import { activeEventTypes, isStatechart, listsEvent } from '#machines/index.ts'
import { type Draft, log, tokenOf } from '../draft.ts'

/** The most such failures in a row. The limit ends the loop of an `onError` that makes the same call again. */
const FAILURES_IN_A_ROW_MAX = 32
/** The id of such a result ends with the number of failures in a row. */
const FAILURE_COUNT = /\.large(\d+)$/
const NOT_CALLED = 'a call has failed without an attempt, since its input is too large'

/**
 * Handles an error from applying an `invoke` or a `spawn`. If the call's input was too large, it fails only that call.
 * @param thrown by `apply`, which checks the input before it adds anything to the record
 * @throws that error if it has another cause, or an error that suspends the actor if the call cannot take it
 */
export function failIfInputIsLarge(
  draft: Draft,
  call: Extract<Effect, { type: 'invoke' | 'spawn' }>,
  thrown: unknown,
  apply: (draft: Draft, effect: Effect) => void,
): void {
  const { command, deps, record, sends, afterCommit, outgoingBytes } = draft
  const { id } = call
  const isOfInput = thrown instanceof TooLargeError && thrown.details?.what === `the input of '${id}'`
  if (!isOfInput || command.kind !== 'result') throw thrown

  // Apply the effect again under limits that let this input pass, and then take back what it has sent. The input of
  // a child also counts toward all that the step sends, and may exceed that limit too.
  const bytes = Number(thrown.details?.bytes)
  const limits = { ...deps.limits, payloadBytesMax: bytes, stepSendsBytesMax: outgoingBytes + bytes }
  draft.deps = { ...deps, limits }
  apply(draft, call)
  Object.assign(draft, { deps, sends, afterCommit, outgoingBytes })

  const count = Number(FAILURE_COUNT.exec(command.commandId)?.[1] ?? 0) + 1
  // The input stays in the record until the error arrives. If the record cannot hold it, the step cannot be kept.
  if (count > FAILURES_IN_A_ROW_MAX || !handlesError(draft, id) || !draft.fits()) {
    const message = `${thrown.message}. To resume the actor, shorten that input or raise limits.payloadBytesMax`
    throw Object.assign(new Error(message), { name: thrown.name })
  }
  const { address, incarnation, seq } = record
  const epoch = call.epoch ?? record.epoch
  const error = toErrorValue(thrown)
  const failure: ResultCommand = {
    kind: 'result',
    commandId: `${address}.${incarnation}.${seq}.${epoch}.large${count}`,
    sender: address,
    target: address,
    ...carried(draft.trace),
    token: tokenOf(draft, { id, epoch }),
    outcome: { status: 'error', error, retry: false, ends: 'invocation' },
  }
  draft.released = [...draft.released, failure]
  log(draft, { level: 'warn', fields: { call: id, error }, message: NOT_CALLED })
}

/** Whether this is the error result of a call that was never made, because its input was too large. */
export function isOfLargeInput(result: ResultCommand | undefined): boolean {
  return result !== undefined && FAILURE_COUNT.test(result.commandId)
}

/**
 * Whether the actor can take the call's error. A machine needs an `onError`. In a workflow the call throws, so its
 * compensations run even without a `catch`.
 */
function handlesError({ binding: { logic }, state }: Draft, id: string): boolean {
  return !isStatechart(logic) || listsEvent(activeEventTypes(logic, state), `xstate.error.actor.${id}`)
}
