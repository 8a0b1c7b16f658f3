/** A claim waits through a deploy that renames its state and its field, a crash and the rollback. It keeps each amount. */
import type { Row } from './rows.ts'

/** @param toggleEdit deploys the edit, or rolls it back */
export function renamedClaimRow(toggleEdit: Row['run'], crash: Row['run']): Row {
  const run: Row['run'] = async (scene, draw) => {
    const { host, outside, findings } = scene
    const key = scene.newId('claim')
    const handle = () => host.client.actor(host.definitions.claim, key)
    const request = <Result>(make: () => Promise<Result>) => host.awaited(host.retried(make))
    await host.awaited(outside.repair(host.client))
    await request(() => handle().start(key, { id: key }))
    const moves: (string | undefined)[] = []
    for (const move of [toggleEdit, crash, toggleEdit]) {
      await request(() => handle().send({ type: 'ADD' }, { id: `${key}-${moves.length}` }))
      moves.push(await move(scene, draw))
    }
    await request(() => handle().send({ type: 'APPROVE' }, { id: `${key}-approve` }))
    const amount = await request(() => handle().output())
    if (amount !== moves.length)
      findings.push(`promise 1: ${key} has ${amount} of its ${moves.length} amounts`)
    return `claim/${key} keeps ${amount} amounts through ${moves.join('; ')}`
  }
  return { weight: 1, hosts: ['directory', 'cluster'], run }
}
