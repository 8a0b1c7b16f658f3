/** Finds the calls that an upgrade by `migrate` would repeat, and the compensations that it would drop. */

import { joined } from '#actors/codec/split-bytes.ts'
import { PerdureError } from '#actors/errors/errors.ts'
import type { Behavior, RepeatedSteps } from '#actors/model/definition.ts'
import { plainRecord } from '#actors/model/record.ts'
import { NeedsRerunError } from '#actors/model/revision.ts'
import { required } from '#actors/util/invariant.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import { mayCallAgain } from '#machines/index.ts'
import { type ActorInstance, revive } from '../actor-instance.ts'
import { activityOf, isHarmlessToRepeat } from '../calls/policies.ts'
import { droppedUndos, openUndos } from '../debts.ts'

/**
 * Refuses an upgrade that could repeat a call or drop a compensation. A machine does not record its calls in its state,
 * so every call and child that its upgrade begins is refused here. The sender then reads the history, and allows those
 * that are no repeats.
 * @throws NeedsRerunError, or PerdureError `NotHandled` if the compensations cannot be counted
 */
export function assertRepeatsNothing(
  before: ActorInstance,
  { record, binding }: Omit<ActorInstance, 'weight'>,
): void {
  // The code that follows changes the decoded state.
  const after = revive(record, binding)
  const calls = isRestarted(before.binding.behavior, binding.behavior)
    ? repeatedSteps(before, after)
    : begunWork(before, after)
  const repeats = [...new Set(calls)].filter(name => !isHarmlessToRepeat(binding.logic, name))
  const compensations = droppedUndos(before, after)
  if (repeats.length + compensations > 0)
    throw new NeedsRerunError(
      record.address,
      repeats,
      compensations,
      "let 'migrate' keep what is done and owed",
    )
  // Only a replay can count compensations. A run that has made no call has nothing to undo.
  const mayHaveUndos = before.record.epoch > 0 && openUndos(before).some(({ count }) => count === undefined)
  if (mayHaveUndos && openUndos(after).length === 0)
    throw new PerdureError(
      'NotHandled',
      `${record.address}: that could drop compensations, which only the code of its run can count: list that code under 'previous', or allow that with 'rerun'`,
      { actorId: record.address },
    )
}

/** The names of the activities and children that the upgrade of a machine has begun. */
function begunWork(before: ActorInstance, { record, binding }: ActorInstance): string[] {
  const activities = itemsOf(record.invocations).filter(work => activityOf(binding.logic, work) !== undefined)
  return [...activities, ...itemsOf(record.children)]
    .filter(({ epoch }) => epoch > before.record.epoch)
    .map(({ src }) => src)
}

function repeatedSteps(before: ActorInstance, after: ActorInstance): string[] {
  const { repeats, mayRepeat, inNextRound = [] } = simulatedRepeats(before, after)
  return [...repeats, ...mayRepeat.filter(name => !inNextRound.includes(name))]
}

/** Whether the upgrade begins a workflow anew through `migrate`, so that finished steps may run again. */
export function isRestarted(from: Behavior, { migration }: Behavior): boolean {
  return migration.isDefined && migration.workflow !== undefined && from.migration.workflow !== undefined
}

export function repeatsAfter(before: ActorInstance, after: ActorInstance): RepeatedSteps {
  const { behavior, hasNoCode, logic } = before.binding
  if (!hasNoCode) return simulatedRepeats(before, after)
  // `migrate` also works if the old version is not listed under `previous`. The old run cannot be replayed then, so
  // the names of its steps come from its state, and none of them is known to repeat for certain.
  const names = new Set(logic.reader?.stepNames(joined(before.record.state)))
  return {
    repeats: [],
    mayRepeat: [...names].filter(name => mayCallAgain(name, behavior.logic, after.binding.logic)),
  }
}

function simulatedRepeats(before: ActorInstance, { record, state, binding }: ActorInstance): RepeatedSteps {
  const workflow = required(binding.behavior.migration.workflow, 'only a workflow repeats steps')
  const { address: self, seq, at } = record
  const old = { behavior: before.binding.behavior, record: plainRecord(before.record) }
  return workflow.repeatedSteps(old, state, { self, parent: undefined, seq, at, seed: seq })
}
