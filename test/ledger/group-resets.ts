/** An operator resets a consumer group while its consumer runs, and while events wait for their retries. */
import type { Row } from './rows.ts'
import type { Scene } from './scene.ts'

export function groupResetRow(sends: Row['run'], crash: (scene: Scene) => Promise<string>): Row {
  const run: Row['run'] = async (scene, draw) => {
    const { host, findings } = scene
    const definition = host.definitions[draw.actor.type]
    const name = scene.newId('mailer')
    const group = await host.client.consumerGroup(name, definition)
    const witness = await host.client.consumerGroup(scene.newId('witness'), definition)
    const path = `/actors/perdure:group/${name}`
    const { seq: toSeq } = (await scene.http<{ actor: { seq: number } }>(path)).actor
    const idOf = (delivery: { key: string; seq: number; event: object }) =>
      JSON.stringify([delivery.key, delivery.seq, delivery.event])

    const [handled, expected] = [[] as string[], [] as string[]]
    let isDown = false
    const mail = (eventId: string) => {
      if (isDown) throw new Error('the mail server is down')
      handled.push(eventId)
    }
    const consumers = [
      group.consume(delivery => mail(idOf(delivery)), { retry: { initialMs: '1h' } }),
      witness.consume(delivery => void expected.push(idOf(delivery))),
    ]
    for (const hasOutage of [false, true]) {
      isDown = hasOutage
      await sends(scene, draw)
      await host.settle()
    }

    isDown = false
    handled.length = 0
    await scene.http(`${path}/reset`, { toSeq, reason: 'by the plan' })
    const trouble = draw.pick([false, true]) ? await crash(scene) : 'its consumer goes on'
    await host.pass(60_000)
    for (const eventId of expected)
      if (!handled.includes(eventId)) findings.push(`promise 5: after its reset, ${name} lacks ${eventId}`)
    await host.awaited(Promise.all(consumers.map(consumer => consumer.stop())))
    await Promise.all([group.remove(), witness.remove()])
    return `an operator resets a group to before ${expected.length} events, and ${trouble}`
  }
  // Only in virtual time does `settle` wait for consumers. The row is never drawn: its test adds it to its plans.
  return { weight: 0, hosts: ['virtual'], run }
}
