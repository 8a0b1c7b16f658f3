/**
 * An edit adds attributes, one of them a Temporal value. A complete search finds each actor from before that edit, also
 * after a crash: one that stays idle, one whose step fails, one that gains a timer, and an ended one with a late event.
 */
import { PerdureError } from '#runtime/index.ts'
import { until } from '#test/support/until.ts'
import { EXPIRY } from './actors/permit.ts'
import { outcomeOf } from './operator.ts'
import type { Row } from './rows.ts'
import type { Scene } from './scene.ts'

const CASES = ['ended', 'failing', 'granted', 'idle'] as const

export function addedAttributesRow(edit: Row['run'], crash: Row['run']): Row {
  const run: Row['run'] = async (scene, draw) => {
    const { host, findings } = scene
    if (host.code.isEdited) return undefined
    const holder = scene.newId('holder')
    const permit = (name: (typeof CASES)[number]) =>
      host.client.actor(host.definitions.permit, `${holder}-${name}`)
    async function search(moment: string): Promise<void> {
      const count = await until(() => countPermits(scene, holder))
      if (count !== CASES.length)
        findings.push(
          `${moment}, a complete search finds ${count} of the ${CASES.length} permits of ${holder}`,
        )
    }
    for (const name of CASES) await host.awaited(permit(name).start(holder))
    await host.awaited(permit('granted').send({ type: 'GRANT' }))
    await host.awaited(permit('ended').send({ type: 'WITHDRAW' }))
    await edit(scene, draw)
    await search('after the edit')
    const renewal = await outcomeOf(scene, permit('failing').ask({ type: 'RENEW' }))
    await host.awaited(permit('ended').send({ type: 'GRANT' }))
    await search('after steps that compute no attributes')
    const trouble = await crash(scene, draw)
    await search('after a crash')
    for (const name of CASES) await host.awaited(permit(name).erase())
    return `an edit indexes the permits of ${holder}, a renewal gives ${renewal}, and ${trouble}`
  }
  // It needs a journal that has never run the edit, so it is never drawn: its test adds it to a plan.
  return { weight: 0, hosts: [], run }
}

/** While the index is being built, it lets time pass and returns undefined. */
async function countPermits({ host }: Scene, holder: string): Promise<number | undefined> {
  const query = { where: { holder, expiry: EXPIRY }, complete: true } as never
  try {
    return await host.client.count(host.definitions.permit, query)
  } catch (error) {
    if (!(error instanceof PerdureError && error.retryable)) throw error
    await host.pass(100)
    return undefined
  }
}
