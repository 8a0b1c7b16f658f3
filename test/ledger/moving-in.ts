/** A machine moves in from XState once, whatever happens between the start and its repetition, and continues where it was. */
import { createActor } from 'xstate'
import { voucherMachine } from './actors/machines.ts'
import type { Scene } from './scene.ts'

export async function moveIn(scene: Scene, meanwhile: () => Promise<unknown>): Promise<string> {
  const { host, findings } = scene
  const key = scene.newId('voucher')
  const handle = () => host.client.actor(host.definitions.voucher, key)
  const original = createActor(voucherMachine).start()
  for (const type of ['SELL', 'BLOCK']) original.send({ type })
  const options = { id: key, snapshot: original.getPersistedSnapshot() }
  await host.awaited(handle().start(undefined, options))
  await meanwhile()
  await host.awaited(handle().send({ type: 'UNBLOCK' }))
  const { duplicate } = await host.awaited(handle().start(undefined, options))
  const snapshot = await host.awaited(handle().getPersistedSnapshot())
  const found = createActor(voucherMachine, { snapshot }).getSnapshot()
  if (!duplicate || !found.matches({ usable: 'sold' }) || found.context.blocks !== 1)
    findings.push(`promise 1: ${key} has moved in as ${JSON.stringify({ duplicate, snapshot })}`)
  await host.awaited(handle().send({ type: 'REDEEM' }))
  return `voucher/${key} moves in from XState`
}
