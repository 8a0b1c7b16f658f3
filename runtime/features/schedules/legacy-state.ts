/** Converts the state of a schedule from format 4, in its first step in a later format. */
import type { ActorSnapshot, StepContext, Stimulus } from '#actors/model/logic.js'
import { ScheduleStep, type ScheduleValue } from './schedule-step.js'
import type { Run, RunsContext, ScheduleContext, SchedulePlan, Tick } from './types.js'

/** Ids of the timer and the invocations of format 4 that only read, and are therefore replaced. A start in progress is awaited. */
const FORMAT_4_WORK = [
  'xstate.after.nextTick.schedule.clock.waiting',
  '0.schedule.clock.planning',
  '0.schedule.starts.waitingForLast',
  '0.schedule.backfills.listing',
]

/** The step that converts a state, and whether it has handled the stimulus. */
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

/** The beginning of a step, from a state of format 4. */
export function converted(snapshot: ActorSnapshot, { at }: StepContext): ScheduleStep {
  const { clock, starts } = snapshot.value as ScheduleValue
  const old = snapshot.context as ScheduleContext
  const waiting = starts === 'starting' ? old.queue.slice(1) : old.queue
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

function runsOf({ pattern, missed }: SchedulePlan, ticks: readonly Tick[]): readonly Run[] {
  const kindOf = ({ isForced }: Tick): Run['kind'] => {
    if (isForced) return 'backfill'
    return missed === 'all' ? 'missed' : 'regular'
  }
  return [...new Set(ticks.map(kindOf))].map((kind, index) => {
    const all = new Set(ticks.flatMap(tick => (kindOf(tick) === kind ? tick.at : [])))
    const times = [...all].sort((a, b) => a - b)
    return { id: index + 1, kind, pattern, times, after: times[0]! - 1, until: times.at(-1)! }
  })
}
