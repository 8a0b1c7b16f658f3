/** Makes the event `answered`, which an agent with `emitAnswers` emits at the end of each answer. */

import { stepFormat } from '#actors/model/formats.ts'
import type { Effect, StepContext } from '#actors/model/logic.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import { callerOf } from './call-ids.ts'
import { lastTextOf } from './messages.ts'
import type { Rules } from './open-calls.ts'
import { type AgentData, type EndedAnswer, noUsage } from './state.ts'
import type { Answered } from './types.ts'

const CHANGE = 'emitAnswers'

/**
 * Returns whether this step emits `answered`. The setting may change while agents run, so a true answer is recorded in
 * the entry, and a replay follows the entry. A sub-agent emits nothing, since its tokens count for its caller.
 */
export function emitsAnswers({ emitAnswers }: Rules, context: StepContext): boolean {
  const { self, formats } = context
  if (!(emitAnswers === true || formats?.hasRecordedChange?.(CHANGE)) || callerOf(self) !== undefined)
    return false
  // `adoptsChange` records the decision in the entry. In a replay, it returns what was recorded.
  return stepFormat(context) >= PAST_FORMAT_OF.answerEvents && (formats?.adoptsChange(CHANGE) ?? true)
}

export function answeredEffect(data: AgentData, { id, steps, end, error, options }: EndedAnswer): Effect {
  const event: Answered<unknown> = {
    type: 'answered',
    messageId: id,
    text: steps.length === 0 ? '' : lastTextOf(data.messages),
    finishReason: end === 'failed' ? 'error' : end,
    usage: data.answerUsage ?? noUsage(),
    ...(options !== undefined && { options }),
    ...(error && { error: { name: error.name, message: error.message } }),
  }
  return { type: 'publish', event }
}
