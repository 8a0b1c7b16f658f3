/**
 * A reset, a fork or a retry rebuilds an earlier state with today's code, and a replay finds calls by their position. If that code makes
 * other calls, one of them would get the result or the idempotency key of a recorded call, and the recorded call would be made again.
 */

import { PerdureError } from '../../actors/errors/errors.js'
import { itemsOf } from '../../actors/util/shared-list.js'
import type { ActorInstance } from '../engine/step/actor-instance.js'
import { keyHashesOf } from '../engine/step/key-hashes.js'
import { invocationOf, resultIn } from './retry/failure.js'
import {
  firstToReplay,
  type History,
  type ReplayedStep,
  replacesState,
  stepsBetween,
} from './retry/last-steps.js'

/** Collects from successive replayed steps the calls of activities that are not the recorded ones. */
export class ChangedCalls {
  /** The calls whose activity or input is not that of their recorded key. */
  readonly others: { readonly id: string; readonly epoch: number; readonly seq: number }[] = []
  /** The id of the first recorded call whose result has gone to a call of another name. */
  misdirected: string | undefined
  readonly #storeId: string | undefined
  /** An upgrade may have renamed the calls up to this epoch. */
  #renamedEpoch: number | undefined

  constructor(storeId: string | undefined) {
    this.#storeId = storeId
  }

  add(step: ReplayedStep): void {
    const { entry, before, after, hasOtherEffects } = step
    const lastEpoch = before?.record.epoch ?? 0
    this.#renamedEpoch ??= lastEpoch
    if (replacesState(entry)) {
      this.others.length = 0
      this.misdirected = undefined
      this.#renamedEpoch = after?.record.epoch
      return
    }
    const [token, invocation] = [resultIn(step)?.token, invocationOf(step)]
    if (token && invocation && token.epoch > this.#renamedEpoch && token.id !== invocation.id)
      this.misdirected ??= token.id
    if (!hasOtherEffects || this.#storeId === undefined) return
    for (const one of itemsOf(after?.record.invocations ?? []))
      if (
        one.epoch > lastEpoch &&
        one.keyHashes !== undefined &&
        one.keyHashes !== keyHashesOf(this.#storeId, one)
      )
        this.others.push({ id: one.id, epoch: one.epoch, seq: entry.seq })
  }
}

/** @param then rebuilt from the history of `now`. @throws PerdureError `NotHandled` */
export async function assertSameCalls(
  then: ActorInstance,
  now: ActorInstance,
  history: History,
): Promise<void> {
  const { calls, reader } = then.binding.logic
  const isWorkflow = reader !== undefined
  // Its definition accepts changed inputs.
  if (isWorkflow && (calls === undefined || now.binding.logic.calls === undefined)) return
  const changed = calls?.isSameRun(then.state, now.state)
    ? calls.changed(then.state, now.state, 'finished')
    : await changedInHistory(then, isWorkflow, history)
  if (changed === undefined) return
  const { address: actorId, seq } = then.record
  throw new PerdureError(
    'NotHandled',
    `${actorId}: its state after entry ${seq} cannot be rebuilt, since its code now gives the finished step '${changed}' ` +
      "another input than its history has, or that step is new. Choose an earlier entry, or in a workflow guard the change with patched('…')",
    { actorId },
  )
}

/** For a machine, and for a run that a workflow has left, as by `continueAsNew`. The id of a finished call that has changed. */
async function changedInHistory(
  { record }: ActorInstance,
  comparesChildren: boolean,
  history: History,
): Promise<string | undefined> {
  const { seq, invocations, children } = record
  const first = firstToReplay(record, seq, history.journal)
  if (first > seq) return undefined
  const running = new Set([...invocations, ...children].map(({ epoch }) => epoch))
  const calls = new ChangedCalls(history.storeId)
  for await (const step of stepsBetween(record, first, seq, history)) {
    calls.add(step)
    if (!comparesChildren || !step.hasOtherEffects || step.after === undefined) continue
    // These have no key to compare, so any other effect in the step that began one counts as a change of it.
    const { invocations, children } = step.after.record
    const unkeyed = [...itemsOf(invocations).filter(one => one.keyHashes === undefined), ...children]
    const finished = unkeyed.find(
      ({ epoch }) => epoch > (step.before?.record.epoch ?? 0) && !running.has(epoch),
    )
    if (finished !== undefined) return finished.id
  }
  return calls.others.find(({ epoch }) => !running.has(epoch))?.id ?? calls.misdirected
}
