/**
 * A reset or a fork rebuilds an earlier state with today's code. If that code gives a finished call of a workflow another
 * input, the state would hold the call's result as that of another one, and the workflow would make the recorded call again.
 */

import { PerdureError } from '../../actors/errors/errors.js'
import type { ActorInstance } from '../engine/step/actor-instance.js'
import { entryFrom } from '../engine/step/history.js'
import { type History, stepsBetween } from './retry/last-steps.js'

/** @param then rebuilt from the history of `now`. @throws PerdureError `NotHandled` */
export async function assertSameCalls(
  then: ActorInstance,
  now: ActorInstance,
  history: History,
): Promise<void> {
  const { calls } = then.binding.logic
  if (calls === undefined || now.binding.logic.calls === undefined) return
  const changed = calls.isSameRun(then.state, now.state)
    ? calls.changed(then.state, now.state, 'finished')
    : await changedByDigests(then, history)
  if (changed === undefined) return
  const { address: actorId, seq } = then.record
  throw new PerdureError(
    'NotHandled',
    `${actorId}: its state after entry ${seq} cannot be rebuilt, since its code now gives the finished step '${changed}' ` +
      "another input than its history has, or that step is new. Guard the change with patched('…'), or choose an earlier entry",
    { actorId },
  )
}

/** For a run that the workflow has left, as by `continueAsNew`. Any other effect in the step that began a call counts as a change of it. */
async function changedByDigests({ record }: ActorInstance, history: History): Promise<string | undefined> {
  const { address, seq, incarnation, invocations, children } = record
  const stored = history.journal.recordAt(address, seq)
  const first =
    stored?.incarnation === incarnation
      ? stored.seq + 1
      : entryFrom(history.journal, address, incarnation, seq)!.seq
  const running = new Set([...invocations, ...children].map(({ epoch }) => epoch))
  if (first > seq) return undefined
  for await (const { before, after, hasOtherEffects } of stepsBetween(record, first, seq, history)) {
    if (!hasOtherEffects || after === undefined) continue
    const { invocations, children } = after.record
    const begun = [...invocations, ...children].filter(({ epoch }) => epoch > (before?.record.epoch ?? 0))
    const finished = begun.find(({ epoch }) => !running.has(epoch))
    if (finished !== undefined) return finished.id
  }
  return undefined
}
