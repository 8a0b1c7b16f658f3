/**
 * Names the work that an upgraded machine keeps although its new code or context would give something else, and the
 * timers that fire early because of the upgrade (actors/model/upgrade-note.ts).
 *
 * Each function that made such work is called twice, at the present time: the old function with the old context, and
 * the new function with the new context. If the old code is not registered, the new function stands in for it.
 */

import { digest } from '#actors/codec/digest.ts'
import type { NoteSources } from '#actors/model/definition.ts'
import type { StepContext } from '#actors/model/logic.ts'
import type { Child, Invocation, Timer } from '#actors/model/record.ts'
import { timeText, type UpgradeNote } from '#actors/model/upgrade-note.ts'
import { stateName } from '#actors/model/work-mark.ts'
import { listsEvent, nameOf } from '../interpreter/state-tree.ts'
import { type AnyStateMachine, type AnyStateNode, statesById } from '../interpreter/types.ts'
import { knowsEvent, machineOf } from '../machine-of.ts'
import type { Change } from './change.ts'
import type { Delay } from './pairing.ts'
import { trialCall } from './trial-call.ts'
import { type ContinuedTimer, delayIn, isComputed, type UpgradedTimers } from './upgraded-timers.ts'

/** A running invocation or child that the new version takes over. */
export interface ContinuedWork {
  readonly running: Invocation | Child
  /** Its id and its source in the new version. */
  readonly id: string
  readonly src: string
  /** The `input` of its `invoke` in both versions. A spawned child has no `invoke`. */
  readonly inputs: { readonly old: unknown; readonly next: unknown } | undefined
}

/** The work that an actor has after its upgrade. */
export interface WorkAfterUpgrade extends Pick<UpgradedTimers, 'continued' | 'started'> {
  readonly calls: readonly ContinuedWork[]
  readonly delayedEvents: readonly Timer[]
  /** The active states, after any eventless transitions. */
  readonly nodes: readonly AnyStateNode[]
  /** The context, as the machine's functions get it. */
  readonly context: unknown
}

interface Version {
  readonly machine: AnyStateMachine
  readonly context: unknown
}

interface Comparison {
  readonly old: Version
  readonly next: Version
  readonly hasOldCode: boolean
  readonly step: StepContext
}

export function upgradeNotes(change: Change, work: WorkAfterUpgrade, sources: NoteSources): UpgradeNote[] {
  const { from, to, record, step } = change
  const machine = machineOf(to.logic)!
  const oldMachine = sources.hasOldCode && from.nodes.length > 0 ? machineOf(from.logic) : undefined
  const comparison: Comparison = {
    old: {
      machine: oldMachine ?? machine,
      context: from.logic.snapshot(from.logic.decode(record.state)).context,
    },
    next: { machine, context: work.context },
    hasOldCode: oldMachine !== undefined,
    step,
  }
  const lost = new Set(work.delayedEvents.filter(timer => isNoLongerTaken(timer, change, work.nodes)))
  // The machine's code has not computed an event that a client has sent with a delay.
  const sentByMachine = work.delayedEvents.filter(timer => !lost.has(timer) && !sources.isSentByClient(timer))
  return [
    ...work.continued.flatMap(timer => timerNote(timer, comparison) ?? []),
    ...work.started.flatMap(({ delay, effect: { delayMs } }) =>
      isComputed(delay) && delayMs <= 0
        ? dueAtOnce(delay, `its delay gives ${timeText(step.at + delayMs)}`)
        : [],
    ),
    ...typesOf([...lost]).map(type => ({
      message: `the delayed event '${type}' is on its way, but is no longer taken`,
    })),
    ...typesOf(sentByMachine)
      .filter(type => actionsDiffer(comparison, version => delayedSends(type, version, step)))
      .map(type => ({
        message: `the delayed event '${type}' keeps its time and its fields, although the new version may give others`,
      })),
    ...sourcesWithOldInput(work.calls, comparison).map(src => ({
      message: `'${src}' is in progress, and keeps its old input, although the new version may give another`,
    })),
  ]
}

function timerNote(timer: ContinuedTimer, comparison: Comparison): UpgradeNote | undefined {
  const { next, before, after } = timer
  const { step } = comparison
  if (after.dueAt !== before.dueAt) {
    const detail = `it was due at ${timeText(before.dueAt)}, and is now due at ${timeText(after.dueAt)}`
    // Only the timer of a fixed delay moves, and a change of that delay is meant to move it.
    return after.dueAt <= step.at && before.dueAt > step.at ? dueAtOnce(next, detail) : undefined
  }
  const ms = trialCall(delayIn(comparison.next.machine, next.key), comparison.next.context, step)
  if (typeof ms !== 'number' || !Number.isFinite(ms + after.dueAt)) return undefined
  // The delay leads to the very time that the timer has, as an unchanged date does.
  if (step.at + ms === after.dueAt || !hasDelayChanged(timer, ms, comparison)) return undefined
  const rescheduled = ms > 0 ? `set it to ${timeText(step.at + ms)}` : 'fire it at once'
  return {
    message:
      `${timerName(next)} keeps its time, although its delay now gives another. To set it again from now, let ` +
      `'migrate' return reschedule: ['${next.key}']. If the delay is a duration, that duration then begins again`,
    detail: `it stays due at ${timeText(after.dueAt)}, and 'reschedule' would ${rescheduled}`,
  }
}

/** @param ms what the new delay gives now */
function hasDelayChanged(
  timer: ContinuedTimer,
  ms: number,
  { old, next, hasOldCode, step }: Comparison,
): boolean {
  if (!isComputed(timer.old)) return timer.old.ms !== ms
  // A timer that outlasts its new fixed delay is out of step, whatever the old function gives today.
  if (!isComputed(timer.next) && timer.after.dueAt > step.at + ms) return true
  if (hasOldCode) return trialCall(delayIn(old.machine, timer.old.key), old.context, step) !== ms
  const delay = delayIn(next.machine, timer.next.key)
  // Without the old function, a change of the code shows only if the new one counts down to a date.
  const isDate = trialCall(delay, next.context, { ...step, at: step.at + 1 }) === ms - 1
  return isDate || !isComputed(timer.next) || trialCall(delay, old.context, step) !== ms
}

function dueAtOnce(delay: Delay, detail: string): UpgradeNote {
  return { message: `${timerName(delay)} is due at once, because its new delay has already passed`, detail }
}

function timerName({ key, state }: Delay): string {
  return `the timer '${key}' of ${stateName(state)}`
}

function typesOf(timers: readonly Timer[]): string[] {
  return [...new Set(timers.map(({ event }) => event.type))]
}

/** The event may arrive in the present state or in a later one, so both the active states and all states count. */
function isNoLongerTaken(
  { to: receiver, event: { type } }: Timer,
  { from, to }: Change,
  active: readonly AnyStateNode[],
): boolean {
  if (receiver !== undefined) return false
  const takes = ({ transitions }: AnyStateNode): boolean => listsEvent([...transitions.keys()], type)
  return !knowsEvent(to.logic, type) || (from.nodes.some(takes) && !active.some(takes))
}

function sourcesWithOldInput(calls: readonly ContinuedWork[], comparison: Comparison): string[] {
  const { step } = comparison
  // An actor may have spawned thousands of children from one source, so each source is compared once.
  const spawned = new Set(calls.filter(({ inputs }) => inputs === undefined).map(({ src }) => src))
  return [
    ...new Set([
      ...calls.filter(call => hasInvokeInputChanged(call, comparison)).map(({ src }) => src),
      ...[...spawned].filter(src => actionsDiffer(comparison, version => spawnInputs(src, version, step))),
    ]),
  ]
}

function hasInvokeInputChanged({ running, inputs }: ContinuedWork, comparison: Comparison): boolean {
  if (inputs === undefined) return false
  const { old, next, hasOldCode, step } = comparison
  const input = trialCall(inputs.next, next.context, step)
  const [task] = 'tasks' in running && running.tasks.length === 1 ? running.tasks : []
  const hasThisInput = task !== undefined && !differs(task.input, input)
  return !hasThisInput && differs(trialCall(hasOldCode ? inputs.old : inputs.next, old.context, step), input)
}

/**
 * Compares what the actions of both versions give. An action inside a function, such as `enqueueActions` or `assign`,
 * cannot be found. If no action is found, the work therefore counts as changed if `migrate` has changed a field's
 * value.
 */
function actionsDiffer(
  { old, next }: Comparison,
  resultsOf: (version: Version) => readonly unknown[],
): boolean {
  const [before, after] = [old, next].map(version =>
    [...new Set(resultsOf(version).map(digestOf))].sort().join(),
  )
  if (before !== '' || after !== '') return before !== after
  const fields = new Map(Object.entries(next.context ?? {}))
  return Object.entries(old.context ?? {}).some(
    ([name, value]) => fields.has(name) && differs(value, fields.get(name)),
  )
}

/** Returns the event and the delay of each `raise` or `sendTo` that sends this type of event with a delay. */
function delayedSends(type: string, { machine, context }: Version, step: StepContext): unknown[] {
  return builtInActions(machine).flatMap(({ action, params }) => {
    if (action.delay === undefined) return []
    const call = (given: unknown): unknown =>
      trialCall(given, context, step, trialCall(params, context, step))
    const event = call(action.event)
    return nameOf(event) === type ? { event, delay: call(delayIn(machine, action.delay)) } : []
  })
}

/** Returns the input of each `spawnChild` of this source. */
function spawnInputs(src: string, { machine, context }: Version, step: StepContext): unknown[] {
  return builtInActions(machine)
    .filter(({ action }) => action.src === src)
    .map(({ action, params }) => ({
      input: trialCall(action.input, context, step, trialCall(params, context, step)),
    }))
}

/** An action made by XState is a function that has its configuration as properties. */
interface BuiltInAction {
  readonly event?: unknown
  readonly delay?: unknown
  readonly src?: unknown
  readonly input?: unknown
}

function builtInActions(machine: AnyStateMachine): { action: BuiltInAction; params: unknown }[] {
  const listed = [...statesById(machine).values()].flatMap(({ entry, exit, always = [], transitions }) => [
    ...entry,
    ...exit,
    ...[...always, ...[...transitions.values()].flat()].flatMap(({ actions }) => actions),
  ])
  return listed.flatMap((given: unknown) => {
    const name = nameOf(given)
    const action: unknown = name === undefined ? given : machine.implementations.actions[name]
    const params = typeof given === 'object' && given !== null && 'params' in given ? given.params : undefined
    return typeof action === 'function' ? { action: action as BuiltInAction, params } : []
  })
}

function differs(one: unknown, other: unknown): boolean {
  return digestOf(one) !== digestOf(other)
}

/** Values that cannot be stored all count as equal, since a note must not fail an upgrade. */
function digestOf(value: unknown): string {
  try {
    return `${digest(value)}`
  } catch {
    return 'not storable'
  }
}
