/** Finds the calls that an upgrade by `migrate` would repeat, and the compensations that it would drop. */

import { joined } from '#actors/codec/split-bytes.js'
import type { Behavior, RepeatedSteps } from '#actors/model/definition.js'
import { plainRecord } from '#actors/model/record.js'
import { NeedsRerunError } from '#actors/model/revision.js'
import { required } from '#actors/util/invariant.js'
import { itemsOf } from '#actors/util/shared-list.js'
import { mayCallAgain } from '#machines/index.js'
import { type ActorInstance, revive } from './actor-instance.js'
import { droppedUndos } from './debts.js'
import { isHarmlessToRepeat, sourceOf, taskSource } from './policies.js'

/**
 * Refuses an upgrade that could repeat a call or drop a compensation. A machine does not record its calls in its state,
 * so every call that its upgrade begins is refused here. The sender then reads the history, and allows the calls that
 * are no repeats.
 * @throws NeedsRerunError
 */
export function assertRepeatsNothing(
  before: ActorInstance,
  { record, binding }: Omit<ActorInstance, 'weight'>,
): void {
  // The code that follows changes the decoded state.
  const after = revive(record, binding)
  const calls = isRestarted(before.binding.behavior, binding.behavior)
    ? repeatedSteps(before, after)
    : itemsOf(record.invocations)
        .filter(
          work =>
            work.epoch > before.record.epoch &&
            taskSource(sourceOf(binding.logic, work))?.kind === 'activity',
        )
        .map(({ src }) => src)
  const repeats = [...new Set(calls)].filter(name => !isHarmlessToRepeat(binding.logic, name))
  const compensations = droppedUndos(before, after)
  if (repeats.length + compensations > 0)
    throw new NeedsRerunError(
      record.address,
      repeats,
      compensations,
      "let 'migrate' keep what is done and owed",
    )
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
