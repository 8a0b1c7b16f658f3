/** Converts the state of a schedule from format 4, in its first step in a later format. */
import type { ActorSnapshot, StepContext, Stimulus } from '#actors/model/logic.ts'
import { ScheduleStep, type ScheduleValue } from './schedule-step.ts'
import type { Run, RunsContext, ScheduleContext, SchedulePlan, Tick } from './types.ts'

/** Ids of the timer and the invocations of format 4 that only read, and are therefore replaced. A start in progress is awaited. */
const FORMAT_4_WORK = [
  'xstate.after.nextTick.schedule.clock.waiting',
  '0.schedule.clock.planning',
  '0.schedule.starts.waitingForLast',
  '0.schedule.backfills.listing',
]

/**
 * Converts a state, and stops the work in `FORMAT_4_WORK`. Returns the step, and whether it has handled the stimulus. A
 * stimulus from that stopped work counts as handled, and is ignored.
 */
export function firstConvertedStep(
  snapshot: ActorSnapshot,
  stimulus: Stimulus,
  context: StepContext,
): [ScheduleStep, boolean] {
  const step = converted(snapshot, context)
  for (const id of FORMAT_4_WORK)
    step.effects.push({ type: id.startsWith('xstate.after') ? 'cancel' : 'stop', id })
  return [step, ('id' in stimulus && FORMAT_4_WORK.includes(stimulus.id)) || step.take(stimulus)]
}

/**
 * Begins a step from a state of format 4. That format keeps all waiting ticks in `queue`. Here only the triggers stay
 * in `queue`, and the other ticks become runs.
 */
export function converted(snapshot: ActorSnapshot, { at }: StepContext): ScheduleStep {
  const { clock, starts } = snapshot.value as ScheduleValue
  const old = snapshot.context as ScheduleContext
  // While a start is in progress, its tick is still the first in the queue.
  const waiting = starts === 'starting' ? old.queue.slice(1) : old.queue
  // A pattern's ticks fall on whole seconds. A trigger that does so too is recognized only if it was the last trigger.
  const isTrigger = ({ at, key }: Tick): boolean => at % 1_000 !== 0 || key === old.triggered
  const runs = runsOf(
    old.plan,
    waiting.filter(tick => !isTrigger(tick)),
  )
  const context: RunsContext = {
    ...old,
    queue: waiting.filter(isTrigger),
    runs,
    lastRunId: runs.length,
    unplanned: [],
    earlierTypes: [],
    ...(starts === 'starting' && { starting: 'tick' as const }),
  }
  const step = new ScheduleStep({ clock, backfills: 'idle' }, context, at)
  step.replan()
  return step
}

/** Groups the waiting ticks of format 4 into one run for each kind. Each run lists the times of its ticks. */
function runsOf({ pattern, missed }: SchedulePlan, ticks: readonly Tick[]): readonly Run[] {
  const kindOf = ({ isForced }: Tick): Run['kind'] => {
    // Apart from triggers, format 4 forces only the ticks of backfills.
    if (isForced) return 'backfill'
    return missed === 'all' ? 'missed' : 'regular'
  }
  return [...new Set(ticks.map(kindOf))].map((kind, index) => {
    const all = new Set(ticks.flatMap(tick => (kindOf(tick) === kind ? tick.at : [])))
    const times = [...all].sort((a, b) => a - b)
    return { id: index + 1, kind, pattern, times, after: times[0]! - 1, until: times.at(-1)! }
  })
}
