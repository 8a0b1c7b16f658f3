/** A repeated ask gets the state of its first reply, whether or not its actor has gone on since. */
import type { Row } from './rows.ts'
import type { Scene } from './scene.ts'

export function repeatedAskRow(crash: (scene: Scene) => Promise<unknown>): Row {
  return { weight: 1, run: (scene, draw) => askAgain(scene, draw.pick([crash, async () => {}])!) }
}

async function askAgain(scene: Scene, meanwhile: (scene: Scene) => Promise<unknown>): Promise<string> {
  const { host, findings } = scene
  const key = scene.newId('voucher')
  const handle = () => host.client.actor(host.definitions.voucher, key)
  const block = () => host.awaited(handle().ask({ type: 'BLOCK' }, { id: 'first' }))
  await host.awaited(handle().start(undefined))
  const first = await block()
  const atOnce = await block()
  await host.awaited(handle().ask({ type: 'UNBLOCK' }))
  const later = await block()
  await meanwhile(scene)
  // After a crash, a cluster's next owner may lack the history, and then replies with the current state.
  if (!(await block()).duplicate) findings.push(`promise 1: voucher/${key} has taken an ask twice`)
  for (const { duplicate, snapshot } of [atOnce, later])
    if (!duplicate || JSON.stringify(snapshot) !== JSON.stringify(first.snapshot))
      findings.push(`promise 1: a repeated ask finds voucher/${key} in ${JSON.stringify(snapshot)}`)
  await host.awaited(handle().ask({ type: 'REDEEM' }))
  return `voucher/${key} answers a repeated ask`
}
