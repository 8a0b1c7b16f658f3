/** Reads from the history of an ended actor how it continues after a retry, or why it must not (actors/model/revision.ts). */

import { toErrorValue } from '../../../actors/codec/codec.js'
import { type Address, childAddress } from '../../../actors/model/address.js'
import type { Command } from '../../../actors/model/command.js'
import { CURRENT_FORMAT } from '../../../actors/model/formats.js'
import {
  type ActorRecord,
  type Invocation,
  plainInvocations,
  plainRecord,
} from '../../../actors/model/record.js'
import type { ResumePoint, Waiter } from '../../../actors/model/revision.js'
import { itemsOf } from '../../../actors/util/shared-list.js'
import { readerOf } from '../../../machines/index.js'
import { type ActorInstance, DELAYED } from '../../engine/step/actor-instance.js'
import { applyCommand } from '../../engine/step/apply-command.js'
import { holdsTermination } from '../../engine/step/held-commands.js'
import { failedItemsOf, failingStep, invocationOf, isUndoneStop, resultIn, whyNotUndone } from './failure.js'
import {
  entriesBackward,
  type History,
  lastSteps,
  NotResumable,
  type ReplayedStep,
  replacesState,
} from './last-steps.js'
import { undoneSteps } from './undone-steps.js'
import { resumedInvocation } from './unfinished-tasks.js'

export interface Plan {
  readonly point: ResumePoint
  /** Actors that it will resume in turn. */
  readonly children: readonly Address[]
  readonly started: readonly Address[]
  /** Types of the events that were published in the steps that it undoes. */
  readonly published: readonly string[]
}

/** @param waiter absent for the root that the retry is for. @throws NotResumable */
export async function planOf(
  ended: ActorInstance,
  waiter: Waiter | undefined,
  now: number,
  history: History,
): Promise<Plan> {
  const { record, binding, state } = ended
  const leave = (why: string) => new NotResumable(record.address, why)
  if (record.status === 'active') throw leave('it has not ended yet')
  if (holdsTermination(record)) throw leave('it was terminated after its end')
  history.bindings.assertCode(record)
  const steps = await lastSteps(record, history)
  const stop = steps.findIndex(({ entry }) => isUndoneStop(entry.command, waiter))
  const failure = record.status === 'error' ? failingStep(steps, ended) : -1
  const hasFailedItems = record.status === 'done' && binding.logic.items?.failed(state).length
  const indexes = [stop, failure, hasFailedItems ? steps.length - 1 : -1].filter(index => index !== -1)
  if (indexes.length === 0) {
    if (record.status === 'stopped' && !steps.some(isStopBy(waiter))) throw leave(whyStopped(record))
    return { point: pointOf(record), children: [], started: [], published: [] }
  }
  const index = Math.min(...indexes)
  const undone = await undoneSteps(steps, index, ended, history)
  const why =
    whyNoPoint(undone[0]!, waiter) ??
    whyNotUndone(undone, record) ??
    missedEvent(record, undone, waiter, history)
  if (why !== undefined) throw leave(why)
  const repeated =
    index === failure ? commandToRepeat([...steps.slice(0, index), ...undone], index, history) : []
  const commands = [...repeated, ...acceptedIn(undone.slice(1), waiter, now)].filter(one => !isCall(one))
  const again = publishedAgain(undone, commands)
  if (again !== undefined) throw leave(again)
  const plan = await planBefore(undone, commands, history)
  const point = withoutUnreceivedCalls(plan.point, undone)
  return { ...plan, point, published: undone.flatMap(step => step.published) }
}

/** Consumers would get such an event twice, under different ids. */
function publishedAgain(undone: readonly ReplayedStep[], again: readonly Command[]): string | undefined {
  const ids = new Set(again.map(({ commandId }) => commandId))
  const step = undone.find(({ entry, published }) => published.length > 0 && ids.has(entry.command.commandId))
  return step && `it would publish '${step.published[0]}' of entry ${step.entry.seq} a second time`
}

function isCall(command: Command): boolean {
  return command.kind === 'message' && command.isCall === true
}

/** The callers were told that they get no reply. A call that the code had received before the failure goes on. */
function withoutUnreceivedCalls(point: ResumePoint, undone: readonly ReplayedStep[]): ResumePoint {
  const reader = readerOf(point.state)
  if (reader === undefined) return point
  const state = reader.withoutUnreceivedCalls(point.state)
  const later = undone.flatMap(({ entry: { command } }) => (isCall(command) ? [command.commandId] : []))
  const kept = reader.calls(state)
  const freedIds = [...reader.calls(point.state).keys(), ...later].filter(id => !kept.has(id))
  return { ...point, state, ...(freedIds.length > 0 && { freedIds }) }
}

/** A stopped actor does not hold events, since most are never resumed. So it is left if a sender counts on one that it has ignored. */
function missedEvent(
  { address, seq, status }: ActorRecord,
  undone: readonly ReplayedStep[],
  waiter: Waiter | undefined,
  { journal }: History,
): string | undefined {
  if (status === 'error' || waiter === undefined) return undefined
  for (const entry of entriesBackward(address, seq, journal)) {
    const { command } = entry
    if (entry.seq <= undone.at(-1)!.entry.seq) break
    if (command.kind !== 'message' || command.ask !== undefined || isCall(command)) continue
    return `it got '${command.event.type}' after it was stopped, in entry ${entry.seq}, and did not handle it`
  }
  return undefined
}

function isStopBy(waiter: Waiter | undefined): (step: ReplayedStep) => boolean {
  return ({ entry }) => isUndoneStop(entry.command, waiter && { ...waiter, seq: 0 })
}

function whyStopped({ cancelled, terminated }: ActorRecord): string {
  if (cancelled !== undefined) return `it was cancelled (${cancelled})`
  return terminated === undefined ? 'it was stopped' : `it was terminated (${terminated})`
}

function whyNoPoint({ entry, before }: ReplayedStep, waiter: Waiter | undefined): string | undefined {
  const { command, seq } = entry
  if (replacesState(entry) && command.kind === 'operator')
    return `it failed in its ${command.order.type}, entry ${seq}`
  return before === undefined && waiter === undefined ? `it failed in its start, entry ${seq}` : undefined
}

function pointOf(record: ActorRecord): ResumePoint {
  const { version, seq, status, state, timers, invocations, children, terminated, cancelled } =
    plainRecord(record)
  return { version, seq, status, state, timers, invocations, children, terminated, cancelled, commands: [] }
}

async function planBefore(
  undone: readonly ReplayedStep[],
  commands: readonly Command[],
  history: History,
): Promise<Omit<Plan, 'published'>> {
  const { entry, before, after } = undone[0]!
  if (before === undefined) {
    const { input } = (entry.command.kind === 'operator' ? entry.command.order : entry.command) as {
      input: unknown
    }
    return { point: { ...pointOf(after!.record), start: { input } }, children: [], started: [] }
  }
  const { record, binding, state } = before
  const hasResult = new Set(commands.map(one => (one.kind === 'result' ? one.token.epoch : undefined)))
  const invocations: Invocation[] = []
  const started: Address[] = []
  for (const one of record.invocations) {
    const resumed = hasResult.has(one.epoch) ? undefined : await resumedInvocation(one, undone, history)
    invocations.push(resumed?.invocation ?? one)
    for (const address of resumed?.started ?? []) started.push(address)
  }
  const running = itemsOf(record.children)
    .filter(({ epoch }) => !hasResult.has(epoch))
    .map(({ id }) => id)
  const children = [...running, ...(binding.logic.items?.failed(state) ?? [])]
  const timers = resumedTimers(before, entry.command.kind === 'timer' ? record.at : entry.at)
  return {
    point: { ...pointOf(record), timers, invocations: plainInvocations(invocations), commands },
    children: children.map(id => childAddress(record.address, id)),
    started,
  }
}

/** The time after the failure does not count toward a delay that has passed since. A date and a delayed event keep their time. */
function resumedTimers({ record, binding, state }: ActorInstance, failedAt: number): ResumePoint['timers'] {
  if (record.timers.length === 0) return []
  let dated: ReadonlySet<string>
  try {
    dated = new Set(binding.logic.datedTimers?.(state, record.address))
  } catch (error) {
    throw new NotResumable(record.address, toErrorValue(error).message)
  }
  return record.timers.map(timer =>
    dated.has(timer.id) || timer.id.startsWith(DELAYED)
      ? timer
      : { ...timer, leftMs: Math.max(0, timer.dueAt - failedAt) },
  )
}

/**
 * The event or result on which the actor's own code has failed. It is applied again; the work that produced it is not repeated.
 * @throws NotResumable if the code still fails on it
 */
function commandToRepeat(steps: readonly ReplayedStep[], index: number, history: History): Command[] {
  const step = steps[index]!
  const { before } = step
  const entry = thrownOn(steps, index) ?? step.entry
  const { command, seq } = entry
  if (before === undefined || command.kind === 'timer') return []
  if (command.kind === 'result' && (command.outcome.status === 'error' || hasFailedItems(step))) return []
  const { bindings, limits } = history
  const unlimited = { sendsMax: Number.POSITIVE_INFINITY, sendsBytesMax: Number.POSITIVE_INFINITY }
  const deps = { position: step.entry.position, now: step.entry.at, format: CURRENT_FORMAT, bindings, limits }
  // With a sender it is no repetition of an id.
  const again = { ...withoutAsk(command), sender: entry.address }
  const tried = applyCommand(before, again, { ...deps, ...unlimited, isReplay: true })
  const after = tried.kind === 'applied' ? tried.instance : undefined
  if (after?.record.status !== 'error' && tried.kind === 'applied' && tried.thrown === undefined)
    return [withoutAsk(command)]
  const error = (tried.kind === 'applied' && tried.thrown) || after?.binding.logic.snapshot(after.state).error
  const when = command.kind === 'result' ? ` after '${command.token.id}' had succeeded` : ''
  const why = `it failed in entry ${seq}${when}, and its code still fails there with ${toErrorValue(error).name}`
  throw new NotResumable(entry.address, why)
}

/** For the error that follows when an actor's code throws on a result: the entry of that result. */
function thrownOn(steps: readonly ReplayedStep[], index: number): ReplayedStep['entry'] | undefined {
  const result = resultIn(steps[index]!)
  if (result?.outcome.status !== 'error' || result.outcome.ends === undefined) return undefined
  const { actor, epoch } = result.token
  const first = steps.find(
    ({ entry: { command, outcome } }) =>
      outcome === 'failed' && command.kind === 'result' && command.token.epoch === epoch,
  )
  if (first === undefined)
    throw new NotResumable(actor, 'the result on which its code failed is not kept here')
  return first.entry
}

function hasFailedItems(step: ReplayedStep): boolean {
  const hasFailedTask = itemsOf(invocationOf(step)?.tasks ?? []).some(({ state }) => state === 'failed')
  return hasFailedTask || failedItemsOf(step).length > 0
}

/** The events and requests to end that the actor got while it was failing. */
function acceptedIn(steps: readonly ReplayedStep[], waiter: Waiter | undefined, now: number): Command[] {
  return steps.flatMap(({ entry: { command, outcome, at } }): Command[] => {
    if (outcome !== 'applied') return []
    if (command.kind === 'message' && command.delayMs !== undefined)
      return [withoutAsk({ ...command, delayMs: Math.max(0, at + command.delayMs - now) })]
    if (command.kind === 'message') return [withoutAsk(command)]
    const isStop =
      command.kind === 'operator' && (command.order.type === 'cancel' || command.order.type === 'stop')
    return isStop && !isUndoneStop(command, waiter) ? [command] : []
  })
}

/** The actor that asked has its answer. */
function withoutAsk(command: Command): Command {
  if (command.kind !== 'message') return command
  const { ask: _, ...rest } = command
  return rest
}
