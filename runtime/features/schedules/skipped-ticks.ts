/** Reports a schedule that keeps skipping its ticks: in the log, and as a problem until it starts an actor again or is paused. */

import { stepFormat } from '#actors/model/formats.ts'
import type { Step, StepContext, Stimulus } from '#actors/model/logic.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import { TICKS_SKIPPED } from '#actors/model/problem.ts'
import type { Started } from './activities.ts'
import type { ScheduleStep } from './schedule-step.ts'

/** How many ticks must be skipped in a row to be reported. Skipping fewer is what `overlap: 'skip'` is for. */
const REPORTED_FROM = 3

/**
 * Updates `skipping` in a step that has taken the stimulus. Returns the fields of the step's result that report it: a
 * `failedTask` sets the problem, `{ failedTask: undefined }` clears it, and `{}` leaves it as it is.
 */
export function trackSkippedTicks(
  step: ScheduleStep,
  stimulus: Stimulus,
  context: StepContext,
): Pick<Step<unknown>, 'failedTask' | 'logs'> {
  const { skipping, ...rest } = step.context
  const result: Partial<Started> =
    stimulus.type === 'done' && stimulus.id === 'startTicks' ? (stimulus.output as Started) : {}
  // The count ends when a tick has found no active actor. Only the result of such a start has `endedTypes`. `started`
  // would not tell, since a trigger starts its actor even beside an active one.
  if (result.endedTypes !== undefined || step.isStopped || rest.plan.overlap !== 'skip') {
    if (skipping !== undefined) step.context = rest
    return { failedTask: undefined }
  }
  const { skipped = 0, skippedFor: actor } = result
  if (actor === undefined || stepFormat(context) < PAST_FORMAT_OF.skippedTicks) return {}
  const count = (skipping ?? 0) + skipped
  step.context = { ...rest, skipping: count }
  if (count < REPORTED_FROM) return {}
  const message = `the schedule '${rest.id}' has skipped ${count} ticks in a row, because '${actor.type}/${actor.key}' has not ended`
  return {
    failedTask: { name: TICKS_SKIPPED, message, at: context.at },
    // The warning is logged once, in the step that reaches the limit.
    ...(count - skipped < REPORTED_FROM && {
      logs: [{ level: 'warn', fields: { schedule: rest.id }, message }],
    }),
  }
}
