/** An ask that waits for a state is sent right behind another command. A later command brings that state about. */
import type { ActorDefinition } from '#runtime/index.ts'
import type { voucherMachine } from './actors/machines.ts'
import type { Row } from './rows.ts'
import type { Scene } from './scene.ts'

type Voucher = ActorDefinition<typeof voucherMachine>

export function awaitedStateRow(crash: (scene: Scene) => Promise<unknown>): Row {
  // Only the client of a cluster outlives a crash.
  const run: Row['run'] = (scene, draw) => awaitRedemption(scene, draw.pick([crash, async () => {}])!)
  return { weight: 1, hosts: ['cluster'], run }
}

async function awaitRedemption(scene: Scene, meanwhile: (scene: Scene) => Promise<unknown>): Promise<string> {
  const { host, findings } = scene
  const key = scene.newId('voucher')
  const handle = host.client.actor(host.definitions.voucher as Voucher, key)
  await host.awaited(handle.start(undefined))
  const sold = handle.send({ type: 'SELL' })
  const redeemed = handle.ask({ type: 'BLOCK' }, { until: ['redeemed', 'done'] })
  await host.awaited(sold)
  await meanwhile(scene)
  await host.awaited(handle.send({ type: 'UNBLOCK' }))
  await host.awaited(handle.send({ type: 'REDEEM' }))
  const { snapshot, duplicate } = await host.awaited(redeemed)
  if (snapshot.value !== 'redeemed')
    findings.push(`promise 4: the wait for voucher/${key} has ended in ${JSON.stringify(snapshot.value)}`)
  if (duplicate || snapshot.context.blocks !== 1)
    findings.push(`promise 1: voucher/${key} has not taken a waiting ask exactly once`)
  return `voucher/${key} answers a waiting ask`
}
