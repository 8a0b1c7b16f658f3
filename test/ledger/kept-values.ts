/** A context has Temporal values, and an object that two fields share. A crash must change neither. */
import type { Scene } from './scene.ts'

export async function dropSelectedSlot(scene: Scene, meanwhile: () => Promise<unknown>): Promise<string> {
  const { host, findings } = scene
  const key = scene.newId('basket')
  const handle = () => host.client.actor(host.definitions.basket, key)
  await host.awaited(handle().start(undefined))
  await host.awaited(handle().send({ type: 'OFFER', day: Temporal.PlainDate.from('2026-03-01') }))
  await meanwhile()
  const { snapshot } = await host.awaited(handle().ask({ type: 'DROP' }))
  const days = Object(snapshot).context.slots.map(({ day }: { day: Temporal.PlainDate }) => day.day)
  if (days.join() !== '2') findings.push(`promise 1: basket/${key} has dropped day 1 of 2, and has [${days}]`)
  await host.awaited(handle().terminate('its slot is chosen'))
  return `basket/${key} has the days [${days}]`
}
