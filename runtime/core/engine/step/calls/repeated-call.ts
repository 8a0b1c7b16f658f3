/**
 * Repeats a call whose result could not be stored. The actor got a **marker** in place of that result, and was
 * suspended when its code used the value. An operator's retry then repeats the call.
 *
 * The call gets one attempt under its old idempotency key. The actor stays suspended meanwhile, so its held commands
 * and timers keep their order. The new result then replaces the marker.
 */

import { joined } from '#actors/codec/split-bytes.ts'
import type { Command, OperationOf, Outcome } from '#actors/model/command.ts'
import { type ActorRecord, type Invocation, invocationIn } from '#actors/model/record.ts'
import { mapUnstored, markerOf, type UnstoredResult } from '#actors/model/unstored-result.ts'
import { required } from '#actors/util/invariant.ts'
import { itemIn, itemsOf, withItem, withoutItem } from '#actors/util/shared-list.ts'
import { startState } from '../apply-effects.ts'
import { type Draft, taskOf } from '../draft.ts'
import { idempotencyKeyOf } from './attempt-commands.ts'
import { keepCalls } from './begun-calls.ts'
import type { ActorWork } from './crash-counts.ts'
import { sourceOf, taskSource } from './policies.ts'

/** The call with that key, if its result was not stored and it can be repeated. */
export function repeatableCall(actor: ActorWork, key: string): Required<UnstoredResult> | undefined {
  let found: UnstoredResult | undefined
  // `withResult` serves only to find the marker here. It changes nothing in place, and its result is discarded.
  withResult(actor, key, result => {
    found = result
    return markerOf(result)
  })
  if (found === undefined || found.once) return undefined
  const call = found.call ?? pendingCall(actor.record, found)
  return call && { ...found, call }
}

/**
 * Finds the call's input in the record, for a marker that lacks it. A task keeps its input while its result is held.
 */
function pendingCall(record: ActorRecord, { id, idempotencyKey }: UnstoredResult): UnstoredResult['call'] {
  const invocation = itemIn(record.invocations, id)
  if (invocation === undefined) return undefined
  return itemsOf(invocation.tasks).find(
    ({ state }, index) => state !== 'done' && idempotencyKeyOf(record, invocation, index) === idempotencyKey,
  )
}

/** Adds an invocation with one attempt of the call, in place of any earlier repetition. */
export function repeatCall(draft: Draft, { key }: OperationOf<'repeatCall'>): void {
  const { record } = draft
  const {
    id,
    activity: src,
    isInline,
    call,
  } = required(repeatableCall(draft, key), 'a repeated call has a marker')
  const invoked = { src, ...(isInline && { inline: {} }) }
  const source = required(taskSource(sourceOf(draft.binding.logic, invoked)), `the definition has '${src}'`)
  const invocation: Invocation = {
    ...invoked,
    id: `${id} (repeated)`,
    repeats: id,
    epoch: ++record.epoch,
    position: record.position,
    startedAt: record.at,
    deadlineAt: Number.POSITIVE_INFINITY,
    tasks: [{ input: call.input, attempt: 1, state: startState(source, draft), key }],
  }
  draft.addSize(invocation)
  dropRepeatedCall(draft)
  keepCalls(draft, invocation, source)
  record.invocations = withItem(record.invocations, invocation)
}

export function dropRepeatedCall({ record }: Draft): void {
  const repeated = itemsOf(record.invocations).find(({ repeats }) => repeats !== undefined)
  if (repeated !== undefined) record.invocations = withoutItem(record.invocations, repeated)
}

/** The invocation that repeats a call, if the command is about its attempt. */
export function repeatedBy(
  { address, invocations, quarantine }: ActorRecord,
  command: Command,
): Invocation | undefined {
  if (quarantine === undefined) return undefined
  const about = command.kind === 'operator' ? command.order : command
  const invocation =
    'token' in about && about.token.actor === address ? invocationIn(invocations, about.token) : undefined
  return invocation?.repeats === undefined ? undefined : invocation
}

/**
 * Ends the repeated call, and returns whether it has succeeded. If it has, its result replaces the marker. Otherwise
 * the marker stays, and the operator can retry again.
 */
export function endRepeatedCall(draft: Draft, invocation: Invocation, outcome: Outcome): boolean {
  dropRepeatedCall(draft)
  if (outcome.status !== 'done') {
    draft.failedAttempt = { activity: invocation.src, retry: false }
    return false
  }
  const key = required(taskOf(invocation, 0).key, 'a repeated call has its key')
  // If this result cannot be stored either, the first marker stays: it has the id of the original call.
  const changed = withResult(draft, key, first => mapUnstored(outcome.output, false, () => markerOf(first)))
  Object.assign(draft.record, changed)
  draft.state = draft.binding.logic.decode(joined(changed.state))
  draft.addSize(outcome.output)
  return true
}

/**
 * Replaces a marker wherever it may be: in a held result, in a finished item of an `each`, or in a workflow's recorded
 * steps.
 */
function withResult(
  { record: { state, invocations, quarantine }, binding }: ActorWork,
  key: string,
  replace: (result: UnstoredResult) => unknown,
): Pick<ActorRecord, 'state' | 'invocations' | 'quarantine'> {
  const replaceOwn = (result: UnstoredResult) =>
    result.idempotencyKey === key ? replace(result) : markerOf(result)
  // A carrier is a task or the outcome of a result. Its output is that of one call, and never the list of an `each`, so
  // `mapUnstored` gets `false` for `isEach`.
  const inOutput = <Carrier extends object>(
    carrier: Carrier,
    invocation: Invocation | undefined,
  ): Carrier => {
    const isActivity = invocation && taskSource(sourceOf(binding.logic, invocation))?.kind === 'activity'
    return isActivity && 'output' in carrier
      ? { ...carrier, output: mapUnstored(carrier.output, false, replaceOwn) }
      : carrier
  }
  const inCommand = (command: Command): Command =>
    command.kind === 'result'
      ? { ...command, outcome: inOutput(command.outcome, invocationIn(invocations, command.token)) }
      : command
  return {
    state: binding.logic.mapUnstored?.(joined(state), replaceOwn) ?? state,
    invocations: itemsOf(invocations).map(invocation => ({
      ...invocation,
      tasks: itemsOf(invocation.tasks).map(task => inOutput(task, invocation)),
    })),
    quarantine: quarantine && { ...quarantine, held: quarantine.held.map(inCommand) },
  }
}
