/** The verb `applyIf`: applies the operation of a batch to one actor, on the owner of that actor. */
import type { Input } from '../../../actors/contract/contract.js'
import type { BatchOutcome } from '../../../actors/contract/views.js'
import { NotStartedError } from '../../../actors/errors/errors.js'
import { endCommand, messageCommand, type Recipient } from '../../client/handle/sending.js'
import { ConditionNotMetError } from '../../engine/commit/conditions.js'
import type { OwnerRevisions } from '../../shard/revisions.js'

export async function appliedIf(
  to: Recipient,
  revisions: OwnerRevisions,
  request: Input<'applyIf'>,
): Promise<BatchOutcome> {
  try {
    return (await isHandled(to, revisions, request)) ? 'applied' : 'unhandled'
  } catch (error) {
    if (error instanceof ConditionNotMetError) return 'skipped'
    if (error instanceof NotStartedError) return 'missing'
    throw error
  }
}

async function isHandled(
  to: Recipient,
  revisions: OwnerRevisions,
  { address, id, order, version, onlyIf, caller }: Input<'applyIf'>,
): Promise<boolean> {
  const { service } = to
  if ('send' in order) {
    const message = await messageCommand(to, order.send, { id, caller })
    return (await service.submit({ ...message, onlyIf })).handled
  }
  if ('upgrade' in order) await revisions.upgrade({ address, id, version, caller }, onlyIf)
  else if ('terminate' in order)
    await service.submit({ ...endCommand('terminate', to, order.terminate, { id, caller }), onlyIf })
  else
    await service.submit({
      kind: 'operator',
      commandId: id,
      target: address,
      order: { type: 'retry' },
      onlyIf,
      ...(caller && { caller }),
    })
  return true
}
