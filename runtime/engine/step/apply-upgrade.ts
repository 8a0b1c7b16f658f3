/**
 * Applies the operation `upgrade`: moves an active actor to another version of its definition, by that version's `migrate`. A
 * workflow without one keeps its recorded steps and its work in progress, if the new code takes the same steps.
 */

import { copyKnown, normalize, toErrorValue } from '../../../actors/codec/codec.js'
import { PerdureError, UnavailableError, ValueTooLargeError } from '../../../actors/errors/errors.js'
import type { UpgradeOperation } from '../../../actors/model/command.js'
import { type OldActor, upgradesByReplay } from '../../../actors/model/definition.js'
import { FORMAT_OF } from '../../../actors/model/formats.js'
import { plainRecord } from '../../../actors/model/record.js'
import type { RevisionCommand } from '../../../actors/model/revision.js'
import { defined } from '../../../actors/util/defined.js'
import { runDeterministically } from '../../../machines/index.js'
import { type ActorInstance, type Binding, revive } from './actor-instance.js'
import type { StepDeps } from './application.js'
import { applyEffects } from './apply-effects.js'
import { Draft } from './draft.js'
import { convertDelayed, type Reparser, recordedReparser, SchemaReparser } from './reparse.js'

type UpgradeStep = ConstructorParameters<typeof Draft>[1] & Pick<StepDeps, 'isReplay'>

interface Upgrading {
  readonly old: OldActor
  readonly binding: Binding
  readonly reparser: Reparser
  readonly step: UpgradeStep
}

export function upgrade(
  before: ActorInstance,
  command: RevisionCommand & { readonly order: UpgradeOperation },
  binding: Binding,
  step: UpgradeStep,
): { readonly draft: Draft; readonly recorded: RevisionCommand } {
  const { order, target: address } = command
  const { attributes: _, ...record } = plainRecord(before.record)
  const { status } = record
  if (status !== 'active')
    throw new PerdureError('NotHandled', `${address} is ${status}: only an active actor can be upgraded`, {
      actorId: address,
      details: { status },
    })
  const [from, to] = [before.binding.behavior, binding.behavior]
  const reparser = step.isReplay
    ? recordedReparser(order.reparsed)
    : new SchemaReparser(from, to, { ...step, address })
  const upgrading = { old: { behavior: from, record }, binding, reparser, step }
  const isReplayed = step.isReplay ? order.isReplayed === true : upgradesByReplay(from, to)
  const { draft, ...how } = isReplayed ? byReplay(upgrading) : byMigrate(before, order, upgrading)
  const reparsed = reparser.changed
  if ((isReplayed || reparsed !== undefined) && !draft.mayUse(FORMAT_OF.workflowUpgrades))
    throw new UnavailableError(
      `an upgrade ${isReplayed ? "without 'migrate'" : 'in which a schema changes a stored event'} needs a newer Perdure on every member of the cluster`,
      address,
      false,
    )
  const recorded: UpgradeOperation = {
    type: 'upgrade',
    version: to.version,
    ...how,
    ...defined({ reparsed }),
  }
  return { draft, recorded: { ...command, order: recorded } }
}

function byReplay({ old, binding, reparser, step }: Upgrading): { draft: Draft; isReplayed: true } {
  const { migration, version } = binding.behavior
  const workflow = migration.workflow!
  const state = workflow.convert(old, reparser, true)
  const timers = convertDelayed(old.record.timers, reparser)
  if (step.isReplay !== true) workflow.assertReplays(old, state)
  const draft = new Draft(revive({ ...old.record, version, state, timers }, binding), step)
  // The new code has its own context, and may wait for an event that is in the mailbox.
  applyEffects(draft, draft.step(workflow.resumption))
  if (draft.status === 'error' && step.isReplay !== true)
    throw new Error(`the new version failed at once: ${toErrorValue(draft.thrown).message}`)
  return { draft, isReplayed: true }
}

function byMigrate(
  before: ActorInstance,
  order: UpgradeOperation,
  { old, binding, reparser, step }: Upgrading,
): { draft: Draft; migrated: unknown } {
  const { migration, version } = binding.behavior
  const draft = new Draft({ ...before, binding, record: { ...old.record, version } }, step)
  const { context } = draft
  const run = (): unknown => normalize(migration.run(old, copyKnown(order.start)))
  const migrated = 'migrated' in order ? order.migrated : runDeterministically(context, run)
  const record = {
    ...old.record,
    state: migration.workflow?.convert(old, reparser, false) ?? old.record.state,
    timers: convertDelayed(old.record.timers, reparser),
  }
  const resumed = migration.resume(copyKnown(migrated), { ...old, record }, context)
  const { state, effects } = resumed
  const { stateBytesMax } = step.limits
  if (state.length > stateBytesMax)
    throw new ValueTooLargeError(draft.address, 'its state', state.length, stateBytesMax)
  draft.addSize([state, reparser.changed])
  draft.bytes = state
  draft.state = binding.logic.decode(state)
  draft.invocations = resumed.invocations
  draft.timers = resumed.timers
  draft.status = binding.logic.status(draft.state)
  draft.effects = effects
  draft.unreceived = resumed.unreceived
  applyEffects(draft, effects)
  return { draft, migrated }
}
