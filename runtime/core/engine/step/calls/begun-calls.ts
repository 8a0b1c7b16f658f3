/**
 * Keeps the input of a call in the entry that begins the call, so that the history shows what was sent, whatever
 * becomes of the code. The entry of the result would not do: a stopped call has no result, but may have taken effect.
 */

import { encodedLength } from '#actors/codec/codec.ts'
import type { BegunCall } from '#actors/model/commit.ts'
import type { ActorLogic, TaskSource } from '#actors/model/logic.ts'
import type { Invocation } from '#actors/model/record.ts'
import { appended } from '#actors/util/appended.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import type { Draft } from '../draft.ts'
import type { Writable } from '../step-result.ts'
import { sourceOf, taskSource } from './policies.ts'

/** Adds the calls of a new invocation to the step's entry: one call, or one for each item of an `each`. */
export function keepCalls(draft: Draft, invocation: Invocation, source: TaskSource): void {
  const { id, src, epoch, tasks } = invocation
  const { isReplay, limits } = draft.deps
  if (source.kind !== 'activity' || isReplay || limits.keptInputBytesMax === 0) return
  const items = itemsOf(tasks)
  for (let task = 0; task < items.length; task++) {
    const { input, state } = items[task]!
    // After a reset or a retry, an `each` may have items that are finished already.
    if (state === 'done' || state === 'failed') continue
    const call: Writable<BegunCall> = { id, incarnation: draft.record.incarnation, epoch }
    if (src !== id) call.src = src
    if (items.length > 1) call.task = task
    if (source.policy.keepInput === false) call.isInputWithheld = true
    else if (!isRepeatedStep(invocation)) setInput(call, input, limits.keptInputBytesMax)
    draft.calls = appended(draft.calls, call)
  }
}

/**
 * Returns whether a view may show the inputs that a record has for an invocation. Without the actor's code, an activity
 * may have `keepInput: false`.
 */
export function mayShowInput(logic: ActorLogic | undefined, invocation: Invocation): boolean {
  const source = taskSource(sourceOf(logic, invocation))
  if (source === undefined || isRepeatedStep(invocation)) return false
  return source.kind !== 'activity' || source.policy.keepInput !== false
}

/** The repetition of an inline step does not know the step's options. The entry of the first call has the input, if it may. */
function isRepeatedStep({ repeats, inline }: Invocation): boolean {
  return repeats !== undefined && inline !== undefined
}

function setInput(call: Writable<BegunCall>, input: unknown, bytesMax: number): void {
  if (input === undefined) return
  const bytes = encodedLength(input)
  if (bytes <= bytesMax) call.input = input
  else call.omittedInputBytes = bytes
}
