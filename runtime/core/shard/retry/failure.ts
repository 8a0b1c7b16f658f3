/**
 * Finds the step in which a failure reached an actor, and checks that the steps from there on can be undone: they must
 * not have done anything outside, such as a compensation.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import { joined } from '#actors/codec/split-bytes.ts'
import type { ErrorValue } from '#actors/errors/errors.ts'
import type { Command, ResultCommand } from '#actors/model/command.ts'
import { type ActorRecord, type Invocation, invocationIn } from '#actors/model/record.ts'
import type { Waiter } from '#actors/model/revision.ts'
import { itemIn, itemsOf } from '#actors/util/shared-list.ts'
import { readerOf } from '#machines/index.ts'
import type { ActorInstance } from '../../engine/index.ts'
import { NotResumable, type ReplayedStep } from '../replayed-steps.ts'

/**
 * Returns the index of the step in which an actor's failure began. Usually a step has given the actor the error that it
 * ended with. The earliest such step that can be undone is taken, or the last such step if none can. If no step gave
 * that error, the actor's own code has thrown it (`throwingStep`).
 */
export function failingStep(
  steps: readonly ReplayedStep[],
  ended: ActorInstance,
  harmless: readonly string[],
  error: ErrorValue = errorOfActor(ended),
): number {
  const matching = stepsGiving(steps, error)
  const undoable = matching.find(
    index => whyNotUndone(steps.slice(index), ended.record, harmless) === undefined,
  )
  return undoable ?? matching.at(-1) ?? throwingStep(steps, ended.record)
}

/** Returns the indexes of the steps that have given the actor that error, or one of its causes. */
export function stepsGiving(steps: readonly ReplayedStep[], error: ErrorValue): number[] {
  const causes = causesOf(error)
  const isCause = ({ name, message }: ErrorValue) =>
    causes.some(cause => cause.name === name && cause.message === message)
  return [...steps.keys()].filter(index => errorsGiven(steps, index).some(isCause))
}

/**
 * Returns the index of the step in which the actor's own code threw. That is the last step that did more than wait for
 * stopped work or buffer an event. But corrected code no longer throws, and so has other effects. A step with other
 * effects therefore counts too, if the actor afterwards began nothing and only got results.
 * @throws NotResumable if an earlier step now sends or publishes something else, since the code may have thrown there,
 *   and a clean-up may have followed
 */
function throwingStep(steps: readonly ReplayedStep[], { address, epoch }: ActorRecord): number {
  // `last` is the step that the first rule finds, and `corrected` the one that the second finds. After the step `from`,
  // the actor only got results and buffered events. Each new call raises an actor's `epoch`, so a step that began at
  // the final `epoch` was followed by no new call.
  const last = steps.findLastIndex(step => !endsStoppedWork(step) && !onlyBuffers(step))
  const from = steps.findLastIndex(step => isOwnStep(step.entry) && !onlyBuffers(step))
  const corrected = steps.findIndex(
    (step, at) => at >= from && step.hasOtherEffects && step.before?.record.epoch === epoch,
  )
  const index = Math.max(0, corrected === -1 ? last : Math.min(corrected, last))
  const changed = steps.slice(0, index).find(step => step.mayDifferOutside)
  if (changed === undefined) return index
  throw new NotResumable(
    address,
    `its code may now send or publish something else in entry ${changed.entry.seq}`,
  )
}

/** False for results, and for operations that only update the record, such as the claim of an attempt. */
function isOwnStep({ command }: ReplayedStep['entry']): boolean {
  if (command.kind !== 'operator') return command.kind !== 'result'
  return ['spawn', 'cancel', 'stop'].includes(command.order.type)
}

/** Whether the step has only put an event into a workflow's mailbox. */
function onlyBuffers({ entry, before, after }: ReplayedStep): boolean {
  const count = (actor: ActorInstance | undefined) =>
    actor?.binding.logic.reader?.mailbox(actor.record.state)?.length ?? 0
  return entry.command.kind === 'message' && after?.record.status === 'active' && count(after) > count(before)
}

export function errorOfActor({ binding, state }: ActorInstance): ErrorValue {
  return toErrorValue(binding.logic.snapshot(state).error)
}

function causesOf(error: ErrorValue): ErrorValue[] {
  const cause = error.cause as ErrorValue | null | undefined
  return typeof cause === 'object' && cause !== null ? [error, ...causesOf(cause)] : [error]
}

/** The errors that a step has given to the actor's code: that of an invocation or a child, or those of the items of an `each`. */
function errorsGiven(steps: readonly ReplayedStep[], index: number): readonly ErrorValue[] {
  const step = steps[index]!
  const result = resultIn(step)
  if (result === undefined || step.before === undefined) return []
  const { token, outcome } = result
  const own = outcome.status === 'error' ? [outcome.error] : []
  const invocation = invocationOf(step)
  // A result that belongs to no invocation is that of a child.
  if (invocation === undefined) return [...own, ...failedItemsOf(step)]
  // If the invocation goes on after this result, as with another attempt, the code has not got the error yet. The last
  // step is not judged by its replay, since the code may have been corrected.
  const continues = index < steps.length - 1 && invocationIn(step.after!.record.invocations, token)
  if (continues) return []
  return [
    ...own,
    ...itemsOf(invocation.tasks).flatMap(({ state, error }) => (state === 'failed' ? [error!] : [])),
  ]
}

/** The errors in the result of an `each` of children. */
export function failedItemsOf(step: ReplayedStep): readonly ErrorValue[] {
  const result = resultIn(step)
  if (result?.outcome.status !== 'done' || step.before === undefined) return []
  const child = itemIn(step.before.record.children, result.token.id)
  const source = child && step.before.binding.logic.source(child.src)
  if (source?.kind !== 'child' || source.logic.items === undefined) return []
  const items = result.outcome.output as readonly PromiseSettledResult<unknown>[]
  return items.flatMap(item => (item.status === 'rejected' ? [toErrorValue(item.reason)] : []))
}

/** Returns true if the step only takes the result of work that a workflow was already stopping. */
export function endsStoppedWork(step: ReplayedStep): boolean {
  const result = resultIn(step)
  if (result === undefined || step.before === undefined) return false
  // The stopped actor has failed in its clean-up, which is a failure of its own.
  if (result.outcome.status === 'error' && result.outcome.isOfCleanUp === true) return false
  const { binding, record } = step.before
  return binding.logic.reader?.ending(record.state).includes(result.token.id) === true
}

/** Returns the result that the step has applied, if it ends an attempt, an invocation or a child. */
export function resultIn({
  entry: { command, outcome },
}: Pick<ReplayedStep, 'entry'>): ResultCommand | undefined {
  const isApplied = outcome === 'applied' || outcome === 'unhandled'
  return isApplied && command.kind === 'result' && command.outcome.status !== 'snapshot' ? command : undefined
}

export function invocationOf({
  entry: { command },
  before,
}: Pick<ReplayedStep, 'entry' | 'before'>): Invocation | undefined {
  if (command.kind !== 'result' || before === undefined) return undefined
  return invocationIn(before.record.invocations, command.token)
}

/** Whether the command asks an actor to end, and its waiter has sent it in a step that the retry undoes. */
export function isUndoneStop(command: Command, waiter: Waiter | undefined): boolean {
  if (waiter === undefined || command.kind !== 'operator') return false
  if (command.order.type !== 'stop' && command.order.type !== 'cancel') return false
  // The id of a command from an actor names the entry that has sent it.
  const prefix = `${waiter.address}.${waiter.incarnation}.`
  const { commandId } = command
  return commandId.startsWith(prefix) && Number.parseInt(commandId.slice(prefix.length), 10) > waiter.seq
}

/**
 * Returns the reason why the steps after a failure cannot be undone, or undefined if they can.
 * @param undone the step in which the failure reached the actor, and those up to its end
 * @param harmless the names or ids of the calls that an operator has declared harmless
 */
export function whyNotUndone(
  undone: readonly ReplayedStep[],
  ended: ActorRecord,
  harmless: readonly string[],
): string | undefined {
  const calls = callsAfterFailure(undone, ended, harmless)
  const success = calls.find(({ succeededIn }) => succeededIn !== undefined)
  if (success !== undefined)
    return `'${success.id}' had succeeded after the failure, in entry ${success.succeededIn}`
  if (calls.length > 0) {
    const named = calls.find(({ id }) => id !== undefined)
    return `${named ? `'${named.id}'` : 'a step'} began after the failure, and may have taken effect`
  }
  const sender = undone.find(({ sent }) => sent !== undefined)
  if (sender !== undefined) return `${sender.sent} after the failure, in entry ${sender.entry.seq}`
  const earlier = undone[0]!.before?.record.state
  const replied = repliedCall(earlier && joined(earlier), joined(ended.state))
  return replied && `it replied to the call '${replied}' after the failure`
}

/** The id of a call that has a reply or a rejection in the later state, and had none in the earlier one. */
function repliedCall(earlier: Uint8Array | undefined, later: Uint8Array): string | undefined {
  const reader = readerOf(later)
  const before = earlier && reader?.calls(earlier)
  // A rejected call is `unanswered` with an `error`. Without an error, it was only left behind by a restart.
  for (const [id, { status, error }] of reader?.calls(later) ?? [])
    if (
      status !== 'pending' &&
      (status !== 'unanswered' || error !== undefined) &&
      (before?.get(id)?.status ?? 'pending') === 'pending'
    )
      return id
  return undefined
}

/**
 * A call that began after the failure. It has no id if it got no result and changed code may make another call instead.
 */
interface LaterCall {
  readonly id?: string
  readonly name?: string
  /** The entry with its first successful result. */
  readonly succeededIn?: number | undefined
}

/** The invocations and children that began after the failure, except the harmless ones. Each may be a compensation. */
export function callsAfterFailure(
  undone: readonly ReplayedStep[],
  ended: ActorRecord,
  harmless: readonly string[],
): LaterCall[] {
  // Each invocation or child gets the actor's next epoch, so the epochs tell how many calls began after the failure.
  // The loop over the steps then finds their names: in the replayed records, as long as the replay does what was
  // recorded, and in the results that the history has.
  const calls = new Map<number, LaterCall>()
  const lastEpoch = undone[0]!.before?.record.epoch ?? ended.epoch
  for (let epoch = lastEpoch + 1; epoch <= ended.epoch; epoch++) calls.set(epoch, {})
  let isAsRecorded = true
  for (const step of undone) {
    isAsRecorded &&= !step.hasOtherEffects && !step.differs
    const { invocations = [], children = [] } = (isAsRecorded && step.after?.record) || {}
    for (const { id, src, epoch } of [...invocations, ...children])
      if (calls.has(epoch)) calls.set(epoch, { id, name: src, ...calls.get(epoch) })
    const result = resultIn(step)
    const call = result && calls.get(result.token.epoch)
    if (result === undefined || call === undefined) continue
    const { id, epoch } = result.token
    const succeededIn = call.succeededIn ?? (result.outcome.status === 'done' ? step.entry.seq : undefined)
    // If the replay has not named the call, its name is its id without the counter: `notify.2` is a call of `notify`.
    calls.set(epoch, { id, name: call.id === id ? call.name : id.replace(/\.\d+$/, ''), succeededIn })
  }
  return [...calls.values()].filter(({ id, name }) => !harmless.some(given => given === name || given === id))
}
