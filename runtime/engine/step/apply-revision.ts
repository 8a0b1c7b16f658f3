/** Applies the orders `reset`, `fork` and `upgrade` (actors/revision.ts). */

import { type Address, typeOf } from '../../../actors/address.js'
import { copyKnown, decode, normalise, toErrorValue } from '../../../actors/codec.js'
import type { UpgradeOrder } from '../../../actors/command.js'
import {
  AlreadyStartedError,
  NotBornError,
  PerdureError,
  QuarantinedError,
  TooLargeError,
  UnavailableError,
} from '../../../actors/errors.js'
import type { ActorRecord } from '../../../actors/record.js'
import type { RestorePoint, RevisionCommand } from '../../../actors/revision.js'
import { runDeterministically } from '../../../machines/index.js'
import type { ActorInstance, Binding } from './actor-instance.js'
import type { StepDeps } from './application.js'
import { applyEffects } from './apply-effects.js'
import { Draft } from './draft.js'
import { restore } from './restore.js'

type DraftStep = ConstructorParameters<typeof Draft>[1]

interface Revised {
  readonly draft: Draft
  /** The command for the entry. */
  readonly recorded: RevisionCommand
}

/** Undefined for the upgrade of an actor that has that version already. @throws whatever refuses the order */
export function revise(
  before: ActorInstance | undefined,
  command: RevisionCommand,
  deps: StepDeps,
): Revised | undefined {
  const { order, target, trace } = command
  if (deps.format < 4)
    throw new UnavailableError(
      `'${order.type}' needs a newer Perdure on every member of the cluster`,
      target,
      false,
    )
  const { version } = order
  const binding = deps.bindings.find(typeOf(target), version, [], target)
  const at = Math.max(before?.record.at ?? Number.NEGATIVE_INFINITY, command.at ?? deps.now)
  const step: DraftStep = { ...deps, at, trace }
  if (order.type === 'fork') {
    if (before !== undefined) throw new AlreadyStartedError(target, before.record.status)
    const point = decode(order.point) as RestorePoint
    const first = { ...step, at: Math.max(at, point.at) }
    return {
      draft: restore(emptyRecord(target, point, first), { ...order, point }, binding, first),
      recorded: command,
    }
  }
  if (before === undefined) throw new NotBornError(target)
  const { record } = before
  if (record.quarantine !== undefined) throw new QuarantinedError(target, record.quarantine.reason)
  if (order.type === 'upgrade')
    return record.version === version ? undefined : upgrade(before, { ...command, order }, binding, step)
  if (order.incarnation !== record.incarnation)
    throw new UnavailableError('it was started again while its history was read', target)
  const point = decode(order.point) as RestorePoint
  return { draft: restore(record, { ...order, point }, binding, step), recorded: command }
}

export function refusalOf({ target: actorId, order }: RevisionCommand, thrown: unknown): PerdureError {
  if (thrown instanceof PerdureError) return thrown
  const reason = toErrorValue(thrown).message
  const what = order.type === 'upgrade' ? `upgrade to version ${order.version}` : order.type
  return new PerdureError('StepFailed', `${actorId}: the ${what} failed and changed nothing: ${reason}`, {
    actorId,
    details: { reason },
    cause: thrown,
  })
}

function emptyRecord(address: Address, point: RestorePoint, { position, at }: DraftStep): ActorRecord {
  const { version, status, state } = point
  // The id of what is spawned without one contains the number of its entry, so those numbers must not be used again.
  const hasNumberedIds = [...point.children, ...point.invocations].some(({ id }) => id.startsWith('x:'))
  const seq = hasNumberedIds ? point.seq : 0
  const none = { timers: [], invocations: [], children: [], recent: [], epoch: 0, timer: 0 }
  return { address, incarnation: position, version, seq, position, at, status, state, ...none }
}

function upgrade(
  before: ActorInstance,
  command: RevisionCommand & { readonly order: UpgradeOrder },
  binding: Binding,
  step: DraftStep,
): Revised {
  const { order, target: actorId } = command
  const { attributes: _, ...record } = before.record
  const { migration, version } = binding.behaviour
  const { status } = record
  if (status !== 'active')
    throw new PerdureError('NotHandled', `${actorId} is ${status}: only an active actor is upgraded`, {
      actorId,
      details: { status },
    })
  const old = { behaviour: before.binding.behaviour, record }
  const draft = new Draft({ ...before, binding, record: { ...record, version } }, step)
  const { context } = draft
  const run = (): unknown => normalise(migration.run(old, copyKnown(order.start)))
  const migrated = 'migrated' in order ? order.migrated : runDeterministically(context, run)
  const { state, invocations, timers, effects } = migration.resume(copyKnown(migrated), old, context)
  const { stateBytesMax } = step.limits
  if (state.length > stateBytesMax) throw new TooLargeError(actorId, 'its state', state.length, stateBytesMax)
  draft.weigh(state)
  draft.bytes = state
  draft.state = binding.logic.decode(state)
  draft.invocations = invocations
  draft.timers = timers
  draft.status = binding.logic.status(draft.state)
  draft.effects = effects
  applyEffects(draft, effects)
  return { draft, recorded: { ...command, order: { type: 'upgrade', version, migrated } } }
}
