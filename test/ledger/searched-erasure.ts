/**
 * A complete search finds all of a person's actors, whichever version they run, so that none outlives the erasure. Each
 * version keeps the name in a field of its own, and only its own selector can read it.
 */
import { PerdureError } from 'perdure'
import { until } from '#test/support/until.js'
import type { Scene } from './scene.js'

export async function eraseBySearch(scene: Scene, meanwhile: () => Promise<unknown>): Promise<string> {
  const { host, findings } = scene
  const person = scene.newId('person')
  const keys = [`${person}-1`, `${person}-2`] as const
  const handle = (key: string) => host.client.actor(host.definitions.dossier, key)
  await host.awaited(handle(keys[0]).start(person))
  await meanwhile()
  await host.awaited(handle(keys[1]).start(person))
  for (const key of keys) {
    const name = await host.awaited(host.retried(() => handle(key).select('person' as never)))
    if (name !== person) findings.push(`the selector of dossier/${key} gives ${name}`)
  }
  const found = await until(() => search(scene, person))
  await host.awaited(Promise.all(found.map(key => host.retried(() => handle(key).erase()))))
  for (const key of keys)
    if ((await host.awaited(host.retried(() => handle(key).getSnapshot()))) !== undefined)
      findings.push(`promise 6: the erasure of ${person} has missed dossier/${key}`)
  return `an operator erases the ${found.length} dossiers of ${person}`
}

/**
 * Returns the keys of the person's dossiers. While the index is incomplete, it lets time pass and returns undefined.
 */
async function search({ host }: Scene, person: string): Promise<string[] | undefined> {
  const query = { where: { person }, complete: true } as never
  const keys: string[] = []
  try {
    for await (const { key } of host.client.list(host.definitions.dossier, query)) keys.push(key)
    return keys
  } catch (error) {
    if (!(error instanceof PerdureError && error.retryable)) throw error
    await host.pass(100)
    return undefined
  }
}
