/**
 * A source gives an actor more events than its record holds ids. Each event has a commit of its own, so the record is
 * stored as a patch. After some crashes all events are published again, in other traces, and each must count once.
 */
import { headers } from '@nats-io/transport-node'
import type { Row } from './rows.ts'
import type { Scene } from './scene.ts'
import { drainStream } from './stream.ts'

/** The number of events before each crash. Those after a crash are stored as patches on the actor's row. */
const ROUNDS = [66, 3, 3]

export function busyActorRow(crash: (scene: Scene) => Promise<unknown>): Row {
  const run: Row['run'] = async scene => {
    const { host, findings } = scene
    if (host.stream === undefined || host.setup.limits.heldCommandsMax !== undefined) return undefined
    const key = scene.newId('tab')
    const handle = () => host.client.actor(host.definitions.tab, key)
    const request = <Result>(make: () => Promise<Result>) => host.awaited(host.retried(make))
    const ids: string[] = []
    let traces = 0
    async function publish(id: string): Promise<void> {
      const trace = headers()
      trace.set('traceparent', `00-${String(++traces).padStart(32, '0')}-00f067aa0ba902b7-01`)
      const body = JSON.stringify({ type: 'tab', key, name: id })
      await host.stream!.js.publish(`orders.${key}`, body, { headers: trace })
    }

    await host.awaited(scene.outside.repair(host.client))
    await request(() => handle().start(undefined))
    await request(() => handle().send({ type: 'OPEN' }, { id: 'open' }))
    // An earlier backup lacks the tab, which was not started through the stream.
    scene.backup = undefined
    for (const count of ROUNDS) {
      for (let index = 0; index < count; index++) {
        const id = `beat-${ids.length}`
        ids.push(id)
        await publish(id)
        await drainStream(scene)
      }
      await crash(scene)
    }
    for (const id of ids) await publish(id)
    await drainStream(scene)
    await request(() => handle().cancel('after the events', { id: 'close' }))

    const { context } = (await request(() => handle().waitFor('done'))) as { context?: { booked: string[] } }
    if (context?.booked.join() !== ids.join())
      findings.push(`promise 1: tab/${key} has booked ${context?.booked.join()} of ${ids.length} events`)
    return `tab/${key} gets ${ids.length} events twice, with ${ROUNDS.length} crashes in between`
  }
  // It takes long, so it is never drawn: the tests of sources add it to their plans.
  return { weight: 0, run }
}
