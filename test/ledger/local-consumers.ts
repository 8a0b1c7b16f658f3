/**
 * Each member runs a local consumer of a new group, while clients send events and the members have trouble. In half of
 * the runs, the handler of the first member always fails, and the other members must deliver its events.
 */
import type { Runtime } from '#runtime/index.ts'
import { untilTrue } from '#test/support/until.ts'
import type { ClusterHost } from './hosts.ts'
import type { Row } from './rows.ts'
import type { Scene } from './scene.ts'

export function localConsumersRow(sends: Row['run'], troubles: readonly Row['run'][]): Row {
  const run: Row['run'] = async (scene, draw) => {
    const host = scene.host as ClusterHost
    const name = scene.newId('local')
    const definition = host.definitions[draw.actor.type]
    const group = await host.client.consumerGroup(name, definition)
    const witness = await host.client.consumerGroup(scene.newId('witness'), definition)
    const [handled, expected] = [[] as string[], [] as string[]]
    const idOf = (delivery: { key: string; seq: number; event: object }) =>
      JSON.stringify([delivery.key, delivery.seq, delivery.event])
    const started = new Set<Runtime>()
    const broken = draw.pick([undefined, host.members[0]])

    async function consumeOnNewMembers(): Promise<void> {
      for (const member of host.members.filter(member => !started.has(member))) {
        started.add(member)
        const own = await member.consumerGroup(name, definition)
        const handle = (delivery: Parameters<typeof idOf>[0]) => {
          if (member === broken) throw new Error('this member cannot reach the mail server')
          handled.push(idOf(delivery))
        }
        // The lease is short, since the events that a failed member has leased wait for its end.
        own.consume(handle, { local: true, leaseMs: 5_000, retry: { maxMs: 1_000, attempts: 1_000 } })
      }
    }

    await consumeOnNewMembers()
    const lines = []
    for (const step of [sends, sends, draw.pick(troubles)!, sends]) {
      lines.push(await step(scene, draw))
      await consumeOnNewMembers()
    }

    // An ordinary consumer of another group says which events there were.
    const consumer = witness.consume(delivery => void expected.push(idOf(delivery)))
    await host.settle()
    await consumer.stop()
    await untilTrue(
      `promise 5: every event has reached ${name}`,
      () => expected.every(id => handled.includes(id)),
      () => `of ${expected} it has ${handled}`,
    )
    noteDisorder(scene, name, handled, expected)
    await Promise.all([group.remove(), witness.remove()])
    if (broken !== undefined) lines.unshift("one member's handler always fails")
    return `local consumers handle ${expected.length} events, while ${lines.join('; ')}`
  }
  return { weight: 2, hosts: ['cluster'], run }
}

/** Events may come again, but each actor's events must first come in the order in which the witness got them. */
function noteDisorder({ findings }: Scene, group: string, handled: string[], expected: string[]): void {
  const actorOf = (id: string) => (JSON.parse(id) as [key: string])[0]
  const firsts = (ids: string[], actor: string) =>
    [...new Set(ids)].filter(id => actorOf(id) === actor && expected.includes(id)).join()
  for (const actor of new Set(expected.map(actorOf)))
    if (firsts(handled, actor) !== firsts(expected, actor))
      findings.push(`promise 5: ${group} got the events of ${actor} out of order`)
}
