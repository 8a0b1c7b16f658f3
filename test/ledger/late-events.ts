/**
 * With `unhandled: 'record'`, an event for an actor that is done is stored once, whatever happens before its
 * repetition. A late cancellation is not stored, and its receipt says that it had no effect. An earlier one
 * is refused, since the machine has no `cancelEvent`.
 */
import { outcomeOf } from './operator.ts'
import type { Scene } from './scene.ts'

export async function sendLate(scene: Scene, meanwhile: () => Promise<unknown>): Promise<string> {
  const { host, findings } = scene
  const key = scene.newId('voucher')
  const handle = () => host.client.actor(host.definitions.voucher, key)
  const block = () => host.awaited(handle().ask({ type: 'BLOCK' }, { id: 'late' }))
  await host.awaited(handle().start(undefined))
  const early = await outcomeOf(scene, handle().cancel('without a cancelEvent'))
  if (early !== 'NotHandled') findings.push(`promise 4: a cancellation of ${key} skips its cleanup: ${early}`)
  const ended = await host.awaited(handle().ask({ type: 'REDEEM' }))
  const { handled } = await block()
  await meanwhile()
  const { duplicate } = await block()
  const receipt = await host.awaited(handle().cancel('too late'))
  if (receipt.handled !== false)
    findings.push(`promise 1: a late cancellation of ${key} has the receipt ${JSON.stringify(receipt)}`)
  const { seq, status } = Object(await host.awaited(handle().getSnapshot()))
  if (handled || !duplicate || status !== 'done' || seq !== ended.snapshot.seq + 1)
    findings.push(
      `promise 1: a late event has left ${key} with ${JSON.stringify({ handled, duplicate, status, seq })}`,
    )
  return `voucher/${key} records a late event`
}
