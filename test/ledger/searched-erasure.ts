/**
 * The manual's recipe erases all of a person's actors, whichever version they run, and nobody else's. Each version keeps
 * the name in a field of its own, and only its own selector can read it. The attribute `person` comes with version 2, so
 * a search with `complete` must fail before that deploy, and must wait for the index after it.
 */
import { PerdureError } from '#runtime/index.ts'
import { erasePerson } from '#test/support/erase-person.ts'
import { until } from '#test/support/until.ts'
import type { Scene } from './scene.ts'

export async function eraseBySearch(scene: Scene, meanwhile: () => Promise<unknown>): Promise<string> {
  const { host, findings } = scene
  const person = scene.newId('person')
  const keys = [`${person}-1`, `${person}-2`] as const
  const handle = (key: string) => host.client.actor(host.definitions.dossier, key)
  const exists = async (key: string) =>
    (await host.awaited(host.retried(() => handle(key).getSnapshot()))) !== undefined
  await host.awaited(handle(keys[0]).start(person))
  await host.awaited(handle(`${person}-other`).start(`jo${person}`))
  await meanwhile()
  await host.awaited(handle(keys[1]).start(person))
  for (const key of keys) {
    const name = await host.awaited(host.retried(() => handle(key).select('person' as never)))
    if (name !== person) findings.push(`the selector of dossier/${key} gives ${name}`)
  }
  const listed = await until(() => search(scene, person))
  if (listed !== REFUSED && listed !== keys.join())
    findings.push(`a complete search for ${person} gives [${listed}]`)

  const owners = ['1', '2'].map(version => ({
    definition: host.definitions.dossier,
    field: `context.name${version}`,
    text: person,
  }))
  await host.awaited(until(() => erasePerson(host.client, owners).catch(unlessUnavailable)))
  for (const key of keys)
    if (await exists(key)) findings.push(`promise 6: the erasure of ${person} has missed dossier/${key}`)
  if (!(await exists(`${person}-other`)))
    findings.push(`the erasure of ${person} has taken another person's dossier`)
  return `an operator erases the dossiers of ${person}, for which a complete search gives ${listed}`
}

/** A search of the stored data fails while a shard of a cluster is down. */
function unlessUnavailable(error: unknown): undefined {
  if (!(error instanceof PerdureError && error.code === 'Unavailable')) throw error
}

const REFUSED = 'a refusal'

/** Returns the keys of the person's dossiers. While the index is being built, it lets time pass and returns undefined. */
async function search({ host }: Scene, person: string): Promise<string | undefined> {
  const query = { where: { person }, complete: true } as never
  const keys: string[] = []
  try {
    for await (const { key } of host.client.list(host.definitions.dossier, query)) keys.push(key)
    return keys.join()
  } catch (error) {
    if (!(error instanceof PerdureError)) throw error
    if (host.code.version === 1 && /no actor of version '1' has/.test(error.message)) return REFUSED
    if (!error.retryable) throw error
    await host.pass(100)
    return undefined
  }
}
