/**
 * Applies the operation `upgrade`: moves an active actor to another version of its definition, by that version's
 * `migrate`. A workflow without one keeps its recorded steps and its work in progress, if the new code takes the same
 * steps.
 */

import { copyKnown, normalize, toErrorValue } from '#actors/codec/codec.ts'
import { PerdureError, stateTooLarge } from '#actors/errors/errors.ts'
import { typeOf } from '#actors/model/address.ts'
import type { UpgradeOperation } from '#actors/model/command.ts'
import { type OldActor, upgradesByReplay } from '#actors/model/definition.ts'
import type { KeptStart } from '#actors/model/own-fields.ts'
import { plainRecord } from '#actors/model/record.ts'
import { startSnapshotIn } from '#actors/model/start-snapshot.ts'
import { defined } from '#actors/util/defined.ts'
import { required } from '#actors/util/invariant.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import { assertOmitsNoField, type OldFields, runDeterministically } from '#machines/index.ts'
import { type ActorInstance, type Binding, isDelayedEvent, revive } from '../actor-instance.ts'
import { applyEffects, stepLogic } from '../apply-effects.ts'
import type { Bindings } from '../bindings.ts'
import { Draft, log, timeOf } from '../draft.ts'
import { firstMismatch, parsedEventsOf } from '../held/stored-events.ts'
import type { Revised, Revision } from '../history/restored-work.ts'
import { beginWork } from './begin-work.ts'
import { assertRepeatsNothing } from './migrated-calls.ts'
import { recordOwnFields } from './own-fields.ts'
import {
  convertDeferred,
  convertDelayed,
  type Reparser,
  recordedReparser,
  SchemaReparser,
} from './reparse.ts'

interface Upgrading extends Revision<UpgradeOperation> {
  readonly old: OldActor
  readonly binding: Binding
  readonly reparser: Reparser
}

type Upgraded = Pick<Revised, 'draft' | 'notes'>

/** Moves the actor to the version of `binding`. The returned command holds all that a replay of the upgrade needs. */
export function upgraded(
  before: ActorInstance,
  binding: Binding,
  revision: Revision<UpgradeOperation>,
): Revised {
  const { command, deps } = revision
  const { order: operation, target: address } = command
  const { attributes: _, ownFields: __, ...record } = plainRecord(before.record)
  const { status } = record
  if (status !== 'active')
    throw new PerdureError('NotHandled', `${address} is ${status}: only an active actor can be upgraded`, {
      actorId: address,
      details: { status },
    })
  // If the actor's old code is gone, the upgrade needs the stored outline of its structure. Without an outline,
  // `assertCode` throws the error that names the missing code.
  if (before.binding.hasNoCode && typeof deps.bindings.outlineOf(record) !== 'object')
    deps.bindings.assertCode(record)
  const [from, to] = [before.binding.behavior, binding.behavior]
  const moment = {
    address,
    position: deps.position,
    at: timeOf(record, command, deps),
    entropy: deps.newEntropy?.(),
  }
  const reparser = deps.isReplay
    ? recordedReparser(operation.reparsed)
    : new SchemaReparser(from, to, moment, deps.limits)
  const upgrading = { ...revision, old: { behavior: from, record }, binding, reparser }
  const isReplayed = deps.isReplay ? operation.isReplayed === true : upgradesByReplay(from, to)
  // `how` is `{ isReplayed }` or `{ migrated }`. The entry records it, so that a replay upgrades in the same way.
  const { draft, notes = [], ...how } = isReplayed ? byReplay(upgrading) : byMigrate(before, upgrading)
  // A child from before the upgrade has an epoch up to the old record's. It is not upgraded with its parent.
  const kept = itemsOf(draft.record.children).find(({ epoch }) => epoch <= record.epoch)
  if (kept !== undefined && !deps.bindings.hasVersion(to.type, record.version))
    throw new Error(
      `its child '${kept.id}' continues on version ${record.version}: list that version under 'previous'`,
    )
  // An event that was stored before an edit of the old version may have passed the schema that both versions share.
  const mismatch = deps.isReplay ? undefined : firstMismatch(parsedEventsOf(draft.record), binding.parser)
  if (mismatch !== undefined) throw mismatch
  if (operation.begin) beginWork(draft)
  const reparsed = reparser.changed
  const recorded: UpgradeOperation = {
    type: 'upgrade',
    version: to.version,
    ...how,
    ...defined({ reparsed, begin: operation.begin }),
  }
  for (const { message, ...fields } of notes)
    log(draft, {
      level: 'warn',
      fields,
      message: `after an upgrade to version ${to.version}, ${message}`,
      isOnce: 'type',
    })
  return { draft, recorded: { ...command, order: recorded }, notes: notes.length === 0 ? undefined : notes }
}

/** Upgrades a workflow by running the new code on its recorded steps. */
function byReplay({ old, binding, reparser, command, deps }: Upgrading): Upgraded & { isReplayed: true } {
  const { migration, version } = binding.behavior
  const workflow = required(migration.workflow, 'only a workflow is upgraded by a replay')
  // The new schemas parse the mailbox. With `true`, they also parse the input and the events that the replay needs.
  const state = workflow.convert(old, reparser, true)
  const timers = convertDelayed(old.record.timers, reparser)
  if (deps.isReplay !== true) workflow.assertReplays(old, state)
  const draft = new Draft(revive({ ...old.record, version, state, timers }, binding), command, deps)
  // The new code has its own context, and may wait for an event that is in the mailbox.
  stepLogic(draft, workflow.resumption)
  if (draft.record.status === 'error' && deps.isReplay !== true)
    throw new Error(`the new version failed at once: ${toErrorValue(draft.thrown).message}`)
  if (deps.isReplay === true) return { draft, isReplayed: true }
  const kept = itemsOf(draft.record.timers).filter(({ number }) => number <= old.record.timer)
  return { draft, isReplayed: true, notes: workflow.keptWaits(old, state, kept) }
}

/** Upgrades an actor by the new version's `migrate`. A replay takes that function's result from the entry. */
function byMigrate(
  before: ActorInstance,
  { old, binding, reparser, command, deps }: Upgrading,
): Upgraded & { migrated: unknown } {
  const { order: operation } = command
  const { migration, version } = binding.behavior
  const draft = new Draft({ ...before, binding, record: { ...old.record, version } }, command, deps)
  const { context } = draft
  const run = (): unknown => normalize(migration.run(old, copyKnown(operation.start)))
  const migrated = 'migrated' in operation ? operation.migrated : runDeterministically(context, run)
  const start = foreignStart(before, operation, draft)
  if (deps.isReplay !== true && migration.workflow === undefined) {
    // The result of a machine or store has a context. That of an agent can be null.
    const state = migrated as { readonly context?: unknown } | null | undefined
    assertOmitsNoField(state?.context, oldFieldsOf(before, deps.bindings), binding.behavior, start)
  }
  // The new schemas parse the events that are still to come: those in a workflow's mailbox, and the delayed ones.
  const record = {
    ...old.record,
    state: migration.workflow?.convert(old, reparser, false) ?? old.record.state,
    timers: convertDelayed(old.record.timers, reparser),
  }
  const resumed = migration.resume(copyKnown(migrated), { ...old, record }, context)
  const { state, effects } = resumed
  const { stateBytesMax } = deps.limits
  if (state.length > stateBytesMax) throw stateTooLarge(draft.record.address, state.length, stateBytesMax)
  const { earlyEvents, quarantine } = record
  if (earlyEvents !== undefined) draft.record.earlyEvents = convertDeferred(earlyEvents, reparser)
  if (quarantine !== undefined)
    draft.record.quarantine = { ...quarantine, held: convertDeferred(quarantine.held, reparser) }
  draft.addSize([state, reparser.changed])
  draft.record.state = state
  draft.state = binding.logic.decode(state)
  draft.record.invocations = resumed.invocations
  draft.record.timers = resumed.timers
  // An edit may have added an `invoke` or `after` that has not begun. Its mark gets that work's id in the new version,
  // so that an operator can still begin it. An empty list is removed at the end of the step.
  if (draft.record.marks !== undefined) draft.record.marks = resumed.marks ?? []
  draft.record.status = binding.logic.status(draft.state)
  draft.effects = effects
  draft.unreceived = resumed.unreceived
  draft.lostEvents = resumed.lostEvents
  draft.setFailedTask(resumed.failedTask)
  applyEffects(draft, effects)
  recordOwnFields(draft, start)
  if (deps.isReplay === true) return { draft, migrated }
  if (!operation.rerun) assertRepeatsNothing(before, draft)
  const notes = resumed.notes?.({
    hasOldCode: before.binding.hasNoCode !== true,
    isSentByClient: isDelayedEvent,
  })
  return { draft, migrated, notes }
}

function oldFieldsOf({ record, binding }: ActorInstance, bindings: Bindings): OldFields {
  const type = typeOf(record.address)
  const builds = bindings.buildsOf(type, record.version)
  const own = builds.findLast(({ generation }) => generation === record.generation)
  // Without the old version's code, only a suspension under an earlier build shows that the actor has not fitted.
  const isStoppedByEdit = bindings.hasVersion(type, record.version)
    ? binding.problem !== undefined
    : own !== builds.at(-1) && record.quarantine?.suspension !== undefined
  return { ofActor: own?.fields?.[''], ofLastBuild: builds.at(-1)?.fields?.[''], isStoppedByEdit }
}

/** Returns the input that the actor was given on an older version, if that is still known. */
function foreignStart(
  { record }: ActorInstance,
  { start }: UpgradeOperation,
  draft: Draft,
): KeptStart | undefined {
  const known = record.ownFields?.start ?? start
  if (known === undefined || startSnapshotIn(known.input) !== undefined) return undefined
  const { at, seed } = draft.context
  return { input: known.input, at, seed, isForeign: true }
}
