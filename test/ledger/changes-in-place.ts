/** A store's handler changes its context in place. Each acknowledged event must still count once. */
import type { Scene } from './scene.ts'

export async function fillBasket(scene: Scene, meanwhile: () => Promise<unknown>): Promise<string> {
  const { host, findings } = scene
  const key = scene.newId('basket')
  const handle = () => host.client.actor(host.definitions.basket, key)
  await host.awaited(handle().start(undefined))
  await host.awaited(handle().send({ type: 'ADD' }))
  await meanwhile()
  const { snapshot } = await host.awaited(handle().ask({ type: 'ADD' }))
  const { length } = Object(snapshot).context.items
  if (length !== 2) findings.push(`promise 1: basket/${key} has acknowledged 2 items, and has ${length}`)
  await host.awaited(handle().terminate('it is full'))
  return `basket/${key} has ${length} items`
}
