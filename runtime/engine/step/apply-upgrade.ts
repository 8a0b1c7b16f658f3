/** Applies the operation `upgrade`: moves an active actor to another version of its definition. */

import { copyKnown, normalize } from '../../../actors/codec/codec.js'
import { PerdureError, ValueTooLargeError } from '../../../actors/errors/errors.js'
import type { UpgradeOperation } from '../../../actors/model/command.js'
import type { RevisionCommand } from '../../../actors/model/revision.js'
import { runDeterministically } from '../../../machines/index.js'
import type { ActorInstance, Binding } from './actor-instance.js'
import { applyEffects } from './apply-effects.js'
import { Draft } from './draft.js'

export function upgrade(
  before: ActorInstance,
  command: RevisionCommand & { readonly order: UpgradeOperation },
  binding: Binding,
  step: ConstructorParameters<typeof Draft>[1],
): { readonly draft: Draft; readonly recorded: RevisionCommand } {
  const { order, target: actorId } = command
  const { attributes: _, ...record } = before.record
  const { migration, version } = binding.behavior
  const { status } = record
  if (status !== 'active')
    throw new PerdureError('NotHandled', `${actorId} is ${status}: only an active actor can be upgraded`, {
      actorId,
      details: { status },
    })
  const old = { behavior: before.binding.behavior, record }
  const draft = new Draft({ ...before, binding, record: { ...record, version } }, step)
  const { context } = draft
  const run = (): unknown => normalize(migration.run(old, copyKnown(order.start)))
  const migrated = 'migrated' in order ? order.migrated : runDeterministically(context, run)
  const { state, invocations, timers, effects } = migration.resume(copyKnown(migrated), old, context)
  const { stateBytesMax } = step.limits
  if (state.length > stateBytesMax)
    throw new ValueTooLargeError(actorId, 'its state', state.length, stateBytesMax)
  draft.addSize(state)
  draft.bytes = state
  draft.state = binding.logic.decode(state)
  draft.invocations = invocations
  draft.timers = timers
  draft.status = binding.logic.status(draft.state)
  draft.effects = effects
  applyEffects(draft, effects)
  return { draft, recorded: { ...command, order: { type: 'upgrade', version, migrated } } }
}
