/** Erasures that run together, and a consumer group that skips the history. */
import { ACCOUNT } from './actors/parts.ts'
import { erase } from './operator.ts'
import type { Row } from './rows.ts'

const eraseTogether: Row = {
  weight: 0.2,
  async run(scene) {
    const actors = scene.actors.filter(actor => actor.key !== ACCOUNT && !scene.erased.has(actor))
    if (actors.length < 2) return undefined
    await erase(scene, ...actors)
    return `an operator erases ${actors.length} actors together`
  },
}

const groupFromTime: Row = {
  weight: 0.3,
  // Only there does `settle` wait for consumers.
  hosts: ['virtual'],
  async run(scene, { actor, pick }) {
    const { host } = scene
    async function read(from: 'start' | Date) {
      const events: { id: string; at: number }[] = []
      const group = await host.client.consumerGroup(scene.newId('late'), host.definitions[actor.type], {
        from,
      })
      const consumer = group.consume(({ key, seq, at }) => void events.push({ id: `${key} at ${seq}`, at }))
      await host.settle()
      await host.awaited(consumer.stop())
      await group.remove()
      return events
    }
    const all = await read('start')
    const since = pick(all)?.at
    if (since === undefined) return undefined
    const got = await read(new Date(since))
    for (const { id, at } of all)
      if (at >= since && !got.some(event => event.id === id))
        scene.findings.push(`promise 5: a group from the time ${since} has missed the event of ${id}`)
    return `a group begins at a past time, and gets ${got.length} of ${all.length} events`
  },
}

export const growthRows = { eraseTogether, groupFromTime }
