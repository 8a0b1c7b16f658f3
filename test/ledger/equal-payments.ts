/**
 * With `doubleClickMs: 0`, equal payments under different ids each count once, however often they are sent. They come
 * from a client and, if the run has a source, in a backlog. The process crashes or fails over while they wait.
 */
import { until } from '#test/support/until.ts'
import { deadLettersOf } from './operator.ts'
import type { Row } from './rows.ts'
import type { Scene } from './scene.ts'
import { drainStream } from './stream.ts'

export function equalPaymentsRow(crash: (scene: Scene) => Promise<unknown>): Row {
  const run: Row['run'] = async scene => {
    const { host, findings } = scene
    if (host.setup.limits.heldCommandsMax !== undefined) return undefined
    const key = scene.newId('tab')
    const handle = () => host.client.actor(host.definitions.tab, key)
    const request = <Result>(make: () => Promise<Result>) => host.awaited(host.retried(make))
    const ids = new Set<string>()
    const pay = async (id: string) => {
      ids.add(id)
      await request(() => handle().send({ type: 'NOTE', name: '500' }, { id }))
    }

    await host.awaited(scene.outside.repair(host.client))
    await request(() => handle().start(undefined))
    for (const id of ['a', 'b', 'a']) await pay(id)
    if (host.stream !== undefined) {
      await until(() => host.client.pause().then(() => true as const))
      for (const id of ['c', 'd', 'c', 'b', 'e']) {
        ids.add(id)
        await host.stream.js.publish(`orders.${key}`, JSON.stringify({ type: 'tab', key, name: '500', id }))
      }
      await until(() => host.client.resume().then(() => true as const))
      // An earlier backup lacks the tab, which was not started through the stream.
      scene.backup = undefined
    }
    const trouble = await crash(scene)
    await drainStream(scene)
    await request(() => handle().send({ type: 'OPEN' }, { id: 'open' }))
    for (const id of ['b', 'f', 'g', 'f']) await pay(id)
    await request(() => handle().cancel('after the payments', { id: 'close' }))

    const { context } = (await request(() => handle().waitFor('done'))) as { context?: { booked: string[] } }
    const booked = context?.booked.length
    const letters = (await deadLettersOf(scene)).filter(({ address }) => address === `tab/${key}`)
    if (booked !== ids.size || letters.length > 0)
      findings.push(
        `promise 1: tab/${key} has booked ${booked} of ${ids.size} payments, with ${letters.length} dead letters`,
      )
    return `tab/${key} gets ${ids.size} equal payments, and ${trouble}`
  }
  // It may pause the runtime, so it is never drawn: the tests of sources add it to their plans.
  return { weight: 0, run }
}
