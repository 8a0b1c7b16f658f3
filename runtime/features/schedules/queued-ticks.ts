/** Reports a schedule whose queue of ticks keeps growing: in the log, and as a problem until the queue has shrunk. */

import { stepFormat } from '#actors/model/formats.ts'
import type { Step, StepContext, Stimulus } from '#actors/model/logic.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import { TICKS_QUEUED } from '#actors/model/problem.ts'
import type { Started } from './activities.ts'
import type { ScheduleStep } from './schedule-step.ts'
import type { Planned } from './ticks.ts'

/** By how many ticks the queue must grow to be reported. Holding fewer is what `overlap: 'queue'` is for. */
const REPORTED_FROM = 3

/**
 * Updates `queueGrowth` in a step that has taken the stimulus. Returns the fields of the step's result that report it,
 * as `trackSkippedTicks` does.
 *
 * The ticks that were missed during one downtime count as one. So a long queue that is being worked off is no problem.
 */
export function trackQueuedTicks(
  step: ScheduleStep,
  stimulus: Stimulus,
  context: StepContext,
): Pick<Step<unknown>, 'failedTask' | 'logs'> {
  const { queueGrowth: before = 0, ...rest } = step.context
  const hasQueue = rest.plan.overlap === 'queue' && rest.runs.some(({ kind }) => kind !== 'backfill')
  if (!hasQueue || step.isStopped) {
    step.context = rest
    return { failedTask: undefined }
  }
  if (stepFormat(context) < PAST_FORMAT_OF.queuedTicks) return { failedTask: undefined }
  const growth = Math.max(0, before + changeOfQueue(stimulus))
  step.context = growth === 0 ? rest : { ...rest, queueGrowth: growth }
  // A tick that has just been planned may be about to start. Only an active actor shows that ticks have to wait.
  const { watching } = rest
  if (growth < REPORTED_FROM) return { failedTask: undefined }
  if (watching === undefined || growth <= before) return {}
  const message = `the queue of the schedule '${rest.id}' has grown by ${growth} ticks, and waits for '${watching.type}/${watching.key}' to end`
  return {
    failedTask: { name: TICKS_QUEUED, message, at: context.at },
    ...(growth === REPORTED_FROM && { logs: [{ level: 'warn', fields: { schedule: rest.id }, message }] }),
  }
}

function changeOfQueue(stimulus: Stimulus): number {
  if (stimulus.type !== 'done') return 0
  if (stimulus.id === 'planTicks') return (stimulus.output as Planned).due === undefined ? 0 : 1
  if (stimulus.id !== 'startTicks') return 0
  // Only the start of a tick that has found no active actor has `endedTypes`. A trigger takes nothing from the queue.
  return (stimulus.output as Started).endedTypes === undefined ? 0 : -1
}
