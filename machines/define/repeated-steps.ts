/**
 * Predicts which of a workflow's finished calls it would make again after `migrate` has begun it anew. The new run is stepped in
 * memory with the outcomes of the old one, matched by the names of their steps. Nothing is executed.
 */

import type { ActorEvent } from '#actors/model/command.ts'
import type { OldActor, RepeatedSteps } from '#actors/model/definition.ts'
import type { ActorLogic, StepContext, Stimulus } from '#actors/model/logic.ts'
import { isCallName, nameOf } from '../workflow/pending-waits.ts'
import type { Outcome } from '../workflow/recorded-steps.ts'
import { readWorkflowState } from '../workflow/stored-workflow.ts'
import type { WorkflowData, WorkflowState } from '../workflow/workflow-data.ts'
import type { WorkflowActorLogic } from '../workflow/workflow-logic.ts'

/** How far a run is followed beyond its present wait. */
const STEPS_AHEAD_MAX = 20

/**
 * Returns the finished steps that the new run will repeat, and those that it may repeat.
 * @param restarted the state after the upgrade
 */
export function repeatedSteps(
  logic: WorkflowActorLogic,
  old: OldActor,
  restarted: WorkflowState,
  context: StepContext,
): RepeatedSteps {
  const { recorded, data: before } = readWorkflowState(old.record.state)
  const outcomes = recorded.read().flatMap(row => row.outcomes)
  const succeeded = outcomes.filter(outcome => 'output' in outcome).map(({ id }) => nameOf(id))
  // The names of the old run's successful calls that the new run has not made so far.
  const open = new Set(succeeded.filter(name => mayCallAgain(name, old.behavior.logic, logic)))
  const unused = new UnusedOutcomes(outcomes)
  const [repeats, mayRepeat]: [string[], string[]] = [[], []]
  // Each round moves the calls for which the new run waits from `open` to `found`, and then gives the run the old
  // outcomes. `found` is `repeats` until the new run has caught up with the old one, and `mayRepeat` from then on.
  let [state, found] = [restarted, repeats]
  const outputs = new Map<string, unknown>()
  for (const outcome of outcomes) if ('output' in outcome) outputs.set(nameOf(outcome.id), outcome.output)
  /** Returns those of the names that the old run would have called after its present wait too. */
  const aheadInOld = (names: readonly string[]): string[] => {
    if (names.length === 0) return []
    const oldLogic = old.behavior.migration.workflow!.logic as WorkflowActorLogic
    const ahead = namesAhead(oldLogic, oldLogic.decode(old.record.state), outputs, context)
    return names.filter(name => ahead.has(name))
  }
  while (state.data.status === 'active') {
    const { data } = state
    for (const name of data.waits.map(nameOf)) if (open.delete(name)) found.push(name)
    if (open.size === 0) break
    const hasCaughtUp = waitsAsBefore(data, before)
    // From here on it may be the next round of a loop, which the old run would have had too.
    if (hasCaughtUp) found = mayRepeat
    const next = afterRound(logic, state, unused, context)
    if (next === undefined) {
      // The old outcomes lead no further. If the run has not caught up, any open call may still follow. If it has, only
      // those calls count that the new code has moved behind the present wait.
      const inNew = hasCaughtUp ? namesAhead(logic, state, outputs, context) : open
      const called = [...open].filter(name => inNew.has(name))
      const inOld = hasCaughtUp ? aheadInOld(called) : []
      const later = called.filter(name => !inOld.includes(name))
      return { repeats, mayRepeat: [...mayRepeat, ...later], inNextRound: aheadInOld(mayRepeat) }
    }
    state = next
  }
  // The run may have failed only because it got the old outcomes. Then the open calls cannot be ruled out.
  const hasFailed = state.data.status === 'error'
  const inNextRound = aheadInOld(mayRepeat)
  return { repeats, mayRepeat: hasFailed ? [...mayRepeat, ...open] : mayRepeat, inNextRound }
}

/** Whether the new run has caught up: it waits only for events and timers, and for one that the old run waits for. */
function waitsAsBefore(now: WorkflowData, before: WorkflowData): boolean {
  const names = now.waits.map(nameOf)
  if (names.some(name => name !== 'receive' && name !== 'sleep')) return false
  if (now.receives.length > 0) return now.receives.some(type => before.receives.includes(type))
  return before.waits.some(id => nameOf(id) === 'sleep')
}

/** The steps that follow each way in which the present wait can end, as far as the code takes guessed events and results. */
function namesAhead(
  logic: WorkflowActorLogic,
  from: WorkflowState,
  outputs: ReadonlyMap<string, unknown>,
  context: StepContext,
): Set<string> {
  const names = new Set<string>()
  for (const first of guesses(from.data, outputs)) {
    let state = from
    let stimulus: Stimulus | undefined = first
    for (let steps = 0; stimulus !== undefined && steps < STEPS_AHEAD_MAX; steps++) {
      try {
        state = logic.step(state, stimulus, context).state
      } catch {
        break
      }
      for (const id of state.data.waits) names.add(nameOf(id))
      stimulus = guesses(state.data, outputs)[0]
    }
  }
  return names
}

/** What may come next: calls return what they last did, events have only their types, and sleeps end. */
function guesses(
  { status, waits, receives }: WorkflowData,
  outputs: ReadonlyMap<string, unknown>,
): Stimulus[] {
  if (status !== 'active') return []
  const calls = waits.filter(id => nameOf(id) !== 'receive' && nameOf(id) !== 'sleep')
  const sleeps = waits.filter(id => nameOf(id) === 'sleep')
  return [
    ...calls.map((id): Stimulus => ({ type: 'done', id, output: outputs.get(nameOf(id)) })),
    ...receives.map((type): Stimulus => ({ type: 'event', event: { type } })),
    ...sleeps.map((id): Stimulus => ({ type: 'timer', id, event: { type: id } })),
  ]
}

/**
 * Steps the new run with the old outcomes of all its pending calls, or else with one event or timer. Returns undefined
 * if no old outcome fits, or if the code cannot take it.
 */
function afterRound(
  logic: WorkflowActorLogic,
  state: WorkflowState,
  unused: UnusedOutcomes,
  context: StepContext,
): WorkflowState | undefined {
  const results = state.data.waits.flatMap(id => unused.result(id) ?? [])
  const stimuli = results.length > 0 ? results : unused.eventOrTimer(state.data)
  if (stimuli.length === 0) return undefined
  try {
    return stimuli.reduce((last, stimulus) => logic.step(last, stimulus, context).state, state)
  } catch {
    return undefined
  }
}

class UnusedOutcomes {
  /** The outcomes by the name of their step, newest first. Received events are under the key `receive TYPE`. */
  readonly #byName = new Map<string, Outcome[]>()

  constructor(outcomes: readonly Outcome[]) {
    for (const outcome of outcomes.toReversed()) {
      const name = nameOf(outcome.id)
      const event = name === 'receive' && 'output' in outcome ? (outcome.output as ActorEvent) : undefined
      const key = event === undefined ? name : `receive ${event.type}`
      this.#byName.getOrInsert(key, []).push(outcome)
    }
  }

  result(id: string): Stimulus | undefined {
    const name = nameOf(id)
    const outcome = name === 'receive' || name === 'sleep' ? undefined : this.#byName.get(name)?.pop()
    if (outcome === undefined) return undefined
    return 'error' in outcome
      ? { type: 'error', id, error: outcome.error }
      : { type: 'done', id, output: outcome.output }
  }

  /** Takes an old event that the run waits for, or else an old time-out. The list has one stimulus or none. */
  eventOrTimer({ receives, waits }: WorkflowData): readonly Stimulus[] {
    for (const type of receives) {
      const outcome = this.#byName.get(`receive ${type}`)?.pop()
      if (outcome !== undefined && 'output' in outcome)
        return [{ type: 'event', event: outcome.output as ActorEvent }]
    }
    const timed = (name: string): boolean => name === 'receive' || name === 'sleep'
    // The plain key `receive` holds the outcomes without an event, such as time-outs. `pop` uses up the one that is
    // found.
    const id = waits.find(wait => timed(nameOf(wait)) && this.#byName.get(nameOf(wait))?.pop() !== undefined)
    return id === undefined ? [] : [{ type: 'timer', id, event: { type: id } }]
  }
}

/** Whether a recorded name is that of an inline step, or of an actor that the next version may call. */
export function mayCallAgain(
  name: string,
  old: Pick<ActorLogic, 'source'>,
  next: Pick<ActorLogic, 'source' | 'hasUndeclaredSteps'>,
): boolean {
  // A name without a source is that of an inline step, of `sleep` or `receive`, or of one of the run's own records.
  if (old.source(name) === undefined) return isCallName(name)
  // With `hasUndeclaredSteps`, the next version may make the same call as an inline step.
  return next.source(name) !== undefined || next.hasUndeclaredSteps === true
}
