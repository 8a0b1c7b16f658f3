/**
 * Names the waits of an upgraded workflow that end at another time than its author may expect
 * (actors/model/upgrade-note.ts). An upgrade by replay keeps every timer, and one by `migrate` keeps none.
 */

import { copyKnown } from '#actors/codec/codec.ts'
import type { OldActor } from '#actors/model/definition.ts'
import type { StepContext, Stimulus } from '#actors/model/logic.ts'
import type { Timer } from '#actors/model/record.ts'
import { timeText, type UpgradeNote } from '#actors/model/upgrade-note.ts'
import type { Wait } from '../workflow/branch.ts'
import { isCallName, nameOf } from '../workflow/pending-waits.ts'
import { replayedBody } from '../workflow/replay.ts'
import { readWorkflowState } from '../workflow/stored-workflow.ts'
import type { WorkflowActorLogic } from '../workflow/workflow-logic.ts'

/** How far a new run is followed to find its first timers. */
const STEPS_AHEAD_MAX = 20

/**
 * For an upgrade by replay: names the timers for which the new code would have given another time.
 * @param state the run as the new version replays it
 * @param timers those of the old timers that are still set after the upgrade
 */
export function keptWaitNotes(
  logic: WorkflowActorLogic,
  old: OldActor,
  state: Uint8Array,
  timers: readonly Timer[],
): UpgradeNote[] {
  if (timers.length === 0) return []
  const { address } = old.record
  const waits = pendingWaits(logic, state, address)
  const differing = timers.filter(({ id, dueAt }) => {
    const wanted = waits.get(id)?.timer?.dueAt ?? dueAt
    return Number.isFinite(dueAt) && Math.abs(wanted - dueAt) >= 1
  })
  if (differing.length === 0) return []
  // A retry lets a duration begin again, so a duration counts only if the old code gives another. If the old version
  // is no longer listed, the new code stands in for it, and every duration that differs counts.
  const oldLogic = old.behavior.migration.workflow!.logic as WorkflowActorLogic
  const oldWaits = oldLogic === logic ? undefined : pendingWaits(oldLogic, old.record.state, address)
  return firstOfEachMessage(
    differing.flatMap(({ id, dueAt }) => {
      const { timer, isDated } = waits.get(id)!
      if (!isDated && oldWaits?.get(id)?.timer?.dueAt === timer!.dueAt) return []
      return {
        message:
          `${waitName(id)} keeps its time, although the new version would give another. To move it, give the new ` +
          "version a 'migrate' whose run waits until the right date",
        detail: `it stays due at ${timeText(dueAt)}, and the new version gives ${timeText(timer!.dueAt)}`,
      }
    }),
  )
}

/** The waits by their ids, as that code replays the run. None if it cannot, since a note must not fail an upgrade. */
function pendingWaits(
  logic: WorkflowActorLogic,
  state: Uint8Array,
  address: string,
): ReadonlyMap<string, Wait> {
  try {
    const { pending } = replayedBody(logic.definition, logic.decode(state), address).waits
    return new Map(pending.all.map(wait => [wait.id, wait]))
  } catch {
    return new Map()
  }
}

/**
 * For an upgrade by `migrate`: names the kinds of waits that the old run had begun, and whose full duration the new run
 * waits again. Such a timer is recognized by a second trial a millisecond later, in which it is due that much later.
 * @param input the result of `migrate`
 */
export function restartedWaitNotes(
  logic: WorkflowActorLogic,
  old: OldActor,
  input: unknown,
  context: StepContext,
): UpgradeNote[] {
  if (old.behavior.kind !== 'workflow') return []
  const { recorded, data } = readWorkflowState(old.record.state)
  const canceled = old.record.timers.filter(({ id }) => data.waits.includes(id))
  const hasSlept = recorded.read().some(({ outcomes }) => outcomes.some(({ id }) => nameOf(id) === 'sleep'))
  if (canceled.length === 0 && !hasSlept) return []
  const [now, later] = [0, 1].map(ms => firstTimers(logic, old, input, context, context.at + ms))
  return firstOfEachMessage(
    [...now!].flatMap(([id, dueAt]) => {
      const before = canceled.filter(timer => nameOf(timer.id) === nameOf(id))
      const wasBegun = before.length > 0 || (hasSlept && nameOf(id) === 'sleep')
      const isDuration = Math.round((later!.get(id) ?? dueAt) - dueAt) === 1
      if (!wasBegun || !isDuration || before.some(timer => timer.dueAt === dueAt)) return []
      const was = before[0] === undefined ? 'it had ended' : `it was due at ${timeText(before[0].dueAt)}`
      return {
        message:
          `${waitName(id)} begins again in full, because 'migrate' starts the run anew. To keep its time, let ` +
          "'migrate' pass a date, and wait until that date",
        detail: `${was}, and is now due at ${timeText(dueAt)}`,
      }
    }),
  )
}

/**
 * Begins the new run in memory at the time `at`, and returns when its timers are due. The run is followed until it
 * waits only for events and the future. Its calls get the old run's last results, and nothing is executed.
 */
function firstTimers(
  logic: WorkflowActorLogic,
  old: OldActor,
  input: unknown,
  { self, parent, seq, seed }: StepContext,
  at: number,
): Map<string, number> {
  const { recorded, data } = readWorkflowState(old.record.state)
  const outputs = new Map<string, unknown>()
  for (const { outcomes } of recorded.read())
    for (const outcome of outcomes) if ('output' in outcome) outputs.set(nameOf(outcome.id), outcome.output)
  const context = { self, parent, seq, seed, at }
  const timers = new Map<string, number>()
  try {
    let { state, effects } = logic.restart(copyKnown(input), data, context)
    for (let steps = 0; steps < STEPS_AHEAD_MAX; steps++) {
      for (const effect of effects) if (effect.type === 'timer') timers.set(effect.id, at + effect.delayMs)
      const id = state.data.waits.find(id => isCallName(nameOf(id)) || (timers.get(id) ?? at + 1) <= at)
      if (id === undefined) break
      const stimulus: Stimulus = timers.has(id)
        ? { type: 'timer', id, event: { type: id } }
        : { type: 'done', id, output: outputs.get(nameOf(id)) }
      ;({ state, effects } = logic.step(state, stimulus, context))
    }
    return new Map([...timers].filter(([id]) => state.data.waits.includes(id)))
  } catch {
    // The code cannot take a guessed result.
    return new Map()
  }
}

function waitName(id: string): string {
  return nameOf(id) === 'sleep' ? "a 'sleep'" : "the timeout of a 'receive'"
}

/** A run may have thousands of waits, and the notes of a batch are counted by actors. */
function firstOfEachMessage(notes: readonly UpgradeNote[]): UpgradeNote[] {
  return [...new Map(notes.toReversed().map(note => [note.message, note])).values()].reverse()
}
