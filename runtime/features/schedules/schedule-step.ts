/**
 * One step of a schedule. A *run* is a series of ticks that wait to be started. Three parts work side by side:
 * - The clock plans the ticks that are due, and they become a run.
 * - Backfills are counted, and become runs too.
 * - Runs are started, one activity at a time. Where `overlap` makes ticks wait, the schedule watches the active actor,
 *   which reports its end as a linked actor does.
 *
 * Invariant: state values and the fields of `ScheduleContext` are those of format 4, since the state is stored as
 * a snapshot of that format's machine.
 */
import { isDeepStrictEqual } from 'node:util'
import type { ErrorValue } from '#actors/errors/errors.ts'
import type { Effect, Stimulus } from '#actors/model/logic.ts'
import { defined } from '#actors/util/defined.ts'
import {
  type Counted,
  type CountRequest,
  NON_RETRYABLE,
  type Started,
  type StartRequest,
  TICKS_MAX,
} from './activities.ts'
import type { Planned, PlanRequest } from './ticks.ts'
import type { Run, RunsContext, ScheduleEvent, SchedulePlan } from './types.ts'

/** The prefix of the source that waits for an actor to end. The actor's type follows it. */
export const WATCH = 'watch:'
/** The id of the invocation that starts a tick before format 5. */
const FORMAT_4_START = '0.schedule.starts.starting'
/** How long to wait before a refused watch is repeated, as for an actor whose version is not registered. */
const WATCH_AGAIN_MS = 5_000

export interface ScheduleValue {
  /** `over`: the pattern has no further ticks. `stuck`: this runtime cannot evaluate it. */
  readonly clock: 'planning' | 'waiting' | 'paused' | 'over' | 'stuck' | 'removed'
  readonly starts: 'idle' | 'waitingForLast' | 'starting'
  readonly backfills: 'idle' | 'listing'
}

export class ScheduleStep {
  readonly effects: Effect[] = []
  context: RunsContext
  #clock: ScheduleValue['clock']
  #isCounting: boolean
  /** Whether `finish` calls `#plan`, which replaces the timer and any planning in progress, or just ends them. */
  #mustPlan = false
  readonly #now: number

  constructor({ clock, backfills }: Omit<ScheduleValue, 'starts'>, context: RunsContext, now: number) {
    this.context = context
    this.#clock = clock
    this.#isCounting = backfills === 'listing'
    this.#now = now
  }

  get isStopped(): boolean {
    return this.#clock === 'paused' || this.#clock === 'removed'
  }

  /** Plans the ticks up to now, if the clock runs. */
  replan(): void {
    if (this.isStopped) return
    this.#clock = 'planning'
    this.#mustPlan = true
  }

  /** Returns whether the stimulus was handled. */
  take(stimulus: Stimulus): boolean {
    if (stimulus.type === 'event') return this.#event(stimulus.event as ScheduleEvent)
    if (stimulus.type === 'timer') {
      // The timer `watch` follows a refused watch. Without `watching`, `finish` tries the waiting ticks again. Any
      // other timer carries an event for the schedule.
      if (stimulus.id === 'tick') this.replan()
      else if (stimulus.id === 'watch') this.#set({ watching: undefined })
      else return this.#event(stimulus.event as ScheduleEvent)
    } else if (stimulus.type === 'done') this.#done(stimulus.id, stimulus.output)
    else if (stimulus.type === 'error') this.#failed(stimulus.id, stimulus.error)
    else return false
    return true
  }

  /** Begins the work that is possible now. */
  finish(): ScheduleValue {
    if (this.#mustPlan) this.#plan()
    this.#count()
    this.#start()
    const { starting, watching } = this.context
    const waiting = watching === undefined ? 'idle' : 'waitingForLast'
    return {
      clock: this.#clock,
      starts: starting === undefined ? waiting : 'starting',
      backfills: this.#isCounting ? 'listing' : 'idle',
    }
  }

  #set(changes: Partial<RunsContext>): void {
    this.context = { ...this.context, ...changes }
  }

  #invoke(src: string, input: PlanRequest | CountRequest | StartRequest): void {
    this.effects.push({ type: 'invoke', id: src, src, input })
  }

  #event(event: ScheduleEvent): boolean {
    if (event.type === 'SET') return this.#change(event.plan)
    if (event.type === 'REMOVE') return this.#remove()
    if (this.#clock === 'removed') return false
    const { id, queue, backfills, paused, triggeredAt = Number.NEGATIVE_INFINITY } = this.context
    switch (event.type) {
      case 'PAUSE':
        return this.#pause(event.reason)
      case 'RESUME':
        if (paused !== undefined) this.#restart()
        return paused !== undefined
      case 'TRIGGER': {
        // Two triggers in one millisecond need different keys. A key has no dot, which an address would encode.
        const time = Math.max(Math.floor(this.#now), triggeredAt + 1)
        const key = `${id}-${new Date(time).toISOString().replace('.', ':')}`
        this.#set({ queue: [...queue, { at: this.#now, key }], triggered: key, triggeredAt: time })
        return true
      }
      case 'BACKFILL': {
        const backfill = { id: event.id, from: event.from, to: event.to, runsInPause: paused !== undefined }
        this.#set({
          backfills: [...backfills, event.rerun === true ? { ...backfill, rerun: true } : backfill],
        })
        return true
      }
      default:
        return false
    }
  }

  #change(plan: SchedulePlan): boolean {
    const { plan: before, earlierTypes } = this.context
    const isSame = isDeepStrictEqual(plan, before)
    // Setting the same plan again only restarts a removed or stuck schedule. Otherwise nothing changes, and as in
    // format 4 the event counts as handled only during a pause.
    if (isSame && this.#clock !== 'removed' && this.#clock !== 'stuck') return this.#clock === 'paused'
    this.#endPeriod()
    const types = new Set([...earlierTypes, before.type])
    types.delete(plan.type)
    this.#set({ plan, earlierTypes: [...types] })
    if (plan.overlap === 'allow') this.#stopWatching()
    if (this.#clock !== 'paused') this.#restart()
    return true
  }

  #pause(reason: string): true {
    this.#endPeriod()
    const postponed = <Work extends object>(work: Work): Work => ({ ...work, runsInPause: false })
    const { runs, backfills } = this.context
    this.#set({
      paused: reason,
      next: undefined,
      runs: runs.map(postponed),
      backfills: backfills.map(postponed),
    })
    this.#clock = 'paused'
    return true
  }

  /** Removes the schedule. Triggers that were already accepted are still started. */
  #remove(): true {
    this.#stopWatching()
    this.effects.push({ type: 'stop', id: 'countTicks' })
    this.#set({ next: undefined, backfills: [], runs: [], unplanned: [] })
    this.#clock = 'removed'
    this.#isCounting = false
    this.#mustPlan = true
    return true
  }

  /** Lets the clock run from now on. */
  #restart(): void {
    this.#set({ after: this.#now, paused: undefined })
    this.#clock = 'planning'
    this.#mustPlan = true
  }

  /** Keeps the ticks that are due but not planned, as after downtime, when a change or a pause comes before the timer. */
  #endPeriod(): void {
    const { unplanned, after, next = 0 } = this.context
    const mayBeDue = this.#clock === 'planning' || (this.#clock === 'waiting' && next <= this.#now)
    if (mayBeDue && after < this.#now)
      this.#set({ unplanned: [...unplanned, this.#period()], after: this.#now })
    this.#mustPlan = true
  }

  #period(): PlanRequest {
    const { plan, after } = this.context
    return { pattern: plan.pattern, missed: plan.missed, after, until: this.#now }
  }

  /**
   * Plans the oldest unplanned period. Any planning in progress is replaced, so a result is always for the oldest
   * period.
   */
  #plan(): void {
    const period = this.context.unplanned[0] ?? (this.#clock === 'planning' ? this.#period() : undefined)
    this.effects.push({ type: 'cancel', id: 'tick' })
    if (period === undefined) this.effects.push({ type: 'stop', id: 'planTicks' })
    else this.#invoke('planTicks', period)
  }

  #planned({ due, isCatchUp, until, next }: Planned): void {
    if (due !== undefined) this.#addRun({ ...due, kind: isCatchUp ? 'missed' : 'regular' })
    if (this.#endsUnplanned()) return
    this.#set({ after: until, next })
    this.#clock = next === undefined ? 'over' : 'waiting'
    if (next === undefined) return
    this.effects.push({ type: 'timer', id: 'tick', delayMs: next - this.#now, event: { type: 'TICK' } })
  }

  /**
   * Removes the oldest unplanned period once its planning has ended. Returns false if the clock's own period was
   * planned.
   */
  #endsUnplanned(): boolean {
    const [ended, ...unplanned] = this.context.unplanned
    if (ended === undefined) return false
    this.#set({ unplanned })
    this.#mustPlan = true
    return true
  }

  /** Adds a run, or extends the last one if the new ticks follow it directly and are of the same kind. */
  #addRun(run: Omit<Run, 'id'>): void {
    const { runs, lastRunId } = this.context
    const index = runs.findLastIndex(({ kind }) => kind !== 'backfill')
    const last = runs[index]
    const follows = last?.kind === run.kind && last.until === run.after && last.times === undefined
    if (follows && isDeepStrictEqual(last.pattern, run.pattern))
      this.#set({ runs: runs.with(index, { ...last, until: run.until }) })
    else this.#set({ runs: [...runs, { ...run, id: lastRunId + 1 }], lastRunId: lastRunId + 1 })
  }

  #count(): void {
    const { id, plan, runs, backfills } = this.context
    const [backfill] = backfills
    if (this.#isCounting || backfill === undefined) return
    this.#isCounting = true
    // A future tick would use up its key, and start nothing when it is due.
    const period = {
      pattern: plan.pattern,
      after: backfill.from - 1,
      until: Math.min(backfill.to, this.#now),
    }
    // Ticks that already wait in a run are not counted. But a backfill that runs during a pause cannot leave its ticks
    // to a run that the pause holds back.
    const waiting = runs
      .filter(({ after, until }) => after < period.until && until > period.after)
      .filter(run => !backfill.runsInPause || run.runsInPause)
    this.#invoke('countTicks', {
      id,
      type: plan.type,
      ...period,
      waiting,
      ...defined({ rerun: backfill.rerun }),
    })
  }

  #counted(result: Counted | ErrorValue): void {
    const [{ id, runsInPause = false }] = this.context.backfills as [RunsContext['backfills'][number]]
    const backfilled = 'ticks' in result ? { id, ticks: result.ticks } : { id, error: result.message }
    this.#set({ backfills: this.context.backfills.slice(1), backfilled })
    this.#isCounting = false
    if ('ticks' in result && result.ticks > 0)
      this.#addRun({ ...result.period, kind: 'backfill', runsInPause })
  }

  /** Invokes `startTicks` for the waiting triggers, or else for the next run, unless a start is in progress. */
  #start(): void {
    const { id, plan, queue, runs, starting, earlierTypes, lastBackfilled } = this.context
    if (starting !== undefined) return
    const { type, input, overlap } = plan
    if (queue.length > 0) {
      const ticks = queue.slice(0, TICKS_MAX)
      this.#set({ starting: ticks.map(({ key }) => key) })
      return this.#invoke('startTicks', { id, type, input, ticks })
    }
    const run = this.#nextRun()
    if (run === undefined) return
    this.#set({ starting: run.id })
    const ticks = run.times === undefined ? run : { ...run, times: run.times.slice(0, TICKS_MAX) }
    // Unless `overlap` is 'allow', a tick starts only while the schedule has no active actor. Otherwise the tick is
    // skipped (`skips`) or waits. If the active actor is a backfill's (`waitsFor`), the first tick that would be
    // skipped is deferred instead. Only one tick is deferred at a time.
    const exclusive = {
      earlierTypes,
      skips: overlap === 'skip' && run.kind === 'regular',
      waitsFor: runs.some(({ kind }) => kind === 'deferred') ? undefined : lastBackfilled,
    }
    this.#invoke('startTicks', { id, type, input, ticks, ...(overlap !== 'allow' && { exclusive }) })
  }

  /**
   * Returns the run to start next. Backfills come last. Regular ticks come first, except with `overlap: 'queue'`, where
   * ticks start in the order of their times.
   */
  #nextRun(): Run | undefined {
    const { plan, paused, watching } = this.context
    const runs = this.context.runs.filter(run => paused === undefined || run.runsInPause === true)
    const first = (...kinds: readonly Run['kind'][]) => runs.find(run => kinds.includes(run.kind))
    const regular = plan.overlap === 'queue' ? undefined : first('regular')
    // While an active actor is watched, only regular ticks go on, since `overlap: 'skip'` does not let them wait.
    if (regular !== undefined || watching !== undefined) return regular
    return first('deferred') ?? first('regular', 'missed') ?? first('backfill')
  }

  /**
   * Takes the result of a start: removes the ticks that were handled, and watches the `active` actor if further ticks
   * must wait for it.
   */
  #started(result: Started): void {
    const { after, last, failure, active, deferred, endedTypes = [] } = result
    const { plan, starting, queue, runs, started, skipped, failed, earlierTypes } = this.context
    // There is no run if triggers or a tick of format 4 were started. A run keeps its ticks that are later than
    // `after`.
    const run = runs.find(({ id }) => id === starting)
    const rest = run && after < run.until ? [{ ...run, after, ...laterTimes(run, after) }] : []
    this.#set({
      starting: undefined,
      queue: Array.isArray(starting) ? queue.filter(({ key }) => !starting.includes(key)) : queue,
      runs: runs.flatMap(candidate => (candidate === run ? rest : [candidate])),
      earlierTypes: earlierTypes.filter(type => !endedTypes.includes(type)),
      started: started + result.started,
      skipped: skipped + result.skipped,
      failed: failed + result.failed,
      ...(failure !== undefined && { failure }),
      ...(last !== undefined && { last }),
      ...(last !== undefined && run?.kind === 'backfill' && { lastBackfilled: last }),
    })
    if (run === undefined) return
    if (deferred !== undefined)
      this.#addRun({ pattern: run.pattern, after: deferred - 1, until: deferred, kind: 'deferred' })
    if (active === undefined || plan.overlap === 'allow' || this.context.watching !== undefined) return
    this.#set({ watching: active })
    this.effects.push({ type: 'invoke', id: 'watch', src: WATCH + active.type, input: { key: active.key } })
  }

  #stopWatching(): void {
    this.effects.push({ type: 'stop', id: 'watch' }, { type: 'cancel', id: 'watch' })
    this.#set({ watching: undefined })
  }

  #done(id: string, output: unknown): void {
    if (id === 'planTicks') this.#planned(output as Planned)
    else if (id === 'countTicks') this.#counted(output as Counted)
    else if (id === 'startTicks') this.#started(output as Started)
    else if (id === 'watch') this.#set({ watching: undefined })
    else if (id === FORMAT_4_START) this.#started({ ...NOTHING, [output ? 'started' : 'skipped']: 1 })
  }

  /**
   * Handles the failure of an activity or a watch. Planning and starting are invoked again unless the error is final,
   * so that no tick is lost.
   */
  #failed(id: string, error: ErrorValue): void {
    const isFinal = NON_RETRYABLE.includes(error.name) || NON_RETRYABLE.includes(error.code ?? '')
    if (id === 'countTicks') return this.#counted(error)
    if (id === 'watch') {
      if (error.code === 'NotFound') this.#set({ watching: undefined })
      else this.effects.push({ type: 'timer', id, delayMs: WATCH_AGAIN_MS, event: { type: 'WATCH' } })
      return
    }
    this.#set({ failure: error.message })
    // What has failed is a start or a planning:
    // - A start is given up after a final error, and so is a start of format 4, whose tick is no longer queued.
    //   Otherwise `starting` is cleared, so that `finish` begins the start again.
    // - After a final error of planning, an `unplanned` period is dropped. If the period was the clock's own, the clock
    //   is stuck.
    if (id !== 'planTicks') {
      if (isFinal || id === FORMAT_4_START) this.#started({ ...NOTHING, failed: 1 })
      else this.#set({ starting: undefined })
    } else if (!isFinal) this.#mustPlan = true
    else if (!this.#endsUnplanned()) {
      this.#set({ next: undefined })
      this.#clock = 'stuck'
    }
  }
}

/** Ends a run without starting anything. */
const NOTHING: Started = { after: Number.POSITIVE_INFINITY, started: 0, skipped: 0, failed: 0 }

function laterTimes({ times }: Run, after: number): Pick<Run, 'times'> {
  return times === undefined ? {} : { times: times.filter(at => at > after) }
}
