/** An operator fails the event on which a consumer is stuck, and later delivers its dead letter again. */
import { deadLettersOf } from './operator.ts'
import type { Row } from './rows.ts'
import type { Scene } from './scene.ts'

interface GroupReply {
  readonly actor: { readonly context: { readonly pending: { offset: string; failures?: number }[] } }
}

export function failedEventRow(crash: (scene: Scene) => Promise<string>): Row {
  const run: Row['run'] = async (scene, { actor, pick }) => {
    const { host, findings } = scene

    /** Starts a group that reads all events of the actor's type, and lets its consumer catch up. */
    async function startGroup(handle: (eventId: string) => void) {
      const name = scene.newId('mailer')
      const group = await host.client.consumerGroup(name, host.definitions[actor.type], { from: 'start' })
      const consumer = group.consume(({ key, seq, event }) => handle(JSON.stringify([key, seq, event])), {
        retry: { initialMs: '1h' },
      })
      await host.settle()
      const remove = () => host.awaited(consumer.stop()).then(() => group.remove())
      return { address: `perdure:group/${name}`, remove }
    }

    const published: string[] = []
    await (await startGroup(eventId => void published.push(eventId))).remove()
    const stuck = pick(published)
    if (stuck === undefined) return undefined

    const handled: string[] = []
    let isFixed = false
    const { address, remove } = await startGroup(eventId => {
      if (eventId === stuck && !isFixed) throw new Error('the address is wrong')
      handled.push(eventId)
    })
    const { pending } = (await scene.http<GroupReply>(`/actors/${address}`)).actor.context
    const call = pending.find(({ failures }) => failures)?.offset
    await scene.http(`/actors/${address}/settle`, { call, as: 'failed', reason: 'by the plan' })
    const trouble = await crash(scene)
    await host.pass(60_000)

    const letters = (await deadLettersOf(scene)).filter(letter => letter.address === address)
    if (letters.length !== 1)
      findings.push(`promise 5: the failed event ${stuck} has become ${letters.length} dead letters`)
    for (const eventId of published)
      if (eventId !== stuck && !handled.includes(eventId))
        findings.push(`promise 5: ${eventId} still waits behind an event that was failed`)

    isFixed = true
    for (const { id } of letters) await host.awaited(host.client.deadLetters.retry(id))
    await host.pass(60_000)
    const deliveries = handled.filter(eventId => eventId === stuck).length
    if (deliveries !== 1)
      findings.push(`promise 5: the dead letter of ${stuck} was delivered ${deliveries} times`)
    await remove()
    return `an operator fails one of ${published.length} events, ${trouble}, and the event is delivered again`
  }
  // Only in virtual time does `settle` wait for consumers. The row is never drawn: its test adds it to its plans.
  return { weight: 0, hosts: ['virtual'], run }
}
