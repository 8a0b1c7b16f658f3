/** A list screen turns its page after a crash. No actor is skipped or repeated, and the groups agree with the pages. */
import type { Row } from './rows.ts'

export function pagedListRow(crash: Row['run']): Row {
  const run: Row['run'] = async (scene, draw) => {
    const { host, findings } = scene
    const prefix = `${scene.newId('paged')}-`
    const keys = [1, 2, 3].map(number => `${prefix}${number}`)
    const asked = <Result>(request: () => Promise<Result>) => host.awaited(host.retried(request))
    const query = { prefix, status: ['active', 'done'], order: 'oldest' } as const
    const pageAfter = (cursor?: string) =>
      asked(() => host.client.page(host.definitions.dossier, { ...query, limit: 2, cursor }))
    for (const key of keys) await asked(() => host.client.actor(host.definitions.dossier, key).start(key))
    const first = await pageAfter()
    const trouble = await crash(scene, draw)
    const second = await pageAfter(first.cursor)
    const listed = [...first.rows, ...second.rows].map(({ key }) => key)
    if (listed.toSorted().join() !== keys.join() || second.cursor !== undefined)
      findings.push(`the pages of ${prefix} have [${listed}]`)
    const groups = JSON.stringify(
      await asked(() => host.client.count(host.definitions.dossier, { ...query, groupBy: 'status' })),
    )
    if (groups !== '[{"value":"done","count":3}]') findings.push(`the groups of ${prefix} are ${groups}`)
    return `a screen reads a page of ${prefix}, ${trouble}, and its cursor gives the rest`
  }
  return { weight: 1, run }
}
