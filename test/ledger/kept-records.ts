/** Through a crash, the history keeps the input of a call that was stopped, and a group hears of each change. */
import type { Row } from './rows.ts'
import type { Scene } from './scene.ts'

export function keptRecordRow(crash: (scene: Scene) => Promise<string>): Row {
  const run: Row['run'] = async scene => {
    const { host, findings } = scene
    const key = scene.newId('quote')
    const quote = () => host.client.actor(host.definitions.quote, key)
    const group = () => host.client.consumerGroup(key, host.definitions.quote, { events: ['$changed'] })
    await host.awaited(group())
    await host.awaited(quote().start({ cents: 900 }))
    const trouble = await crash(scene)
    await host.awaited(quote().terminate('by the plan'))

    const inputs: unknown[] = []
    let lastSeq = 0
    for await (const { seq, calls = [] } of quote().history()) {
      inputs.push(...calls.map(({ input }) => input))
      lastSeq = seq
    }
    if (JSON.stringify(inputs) !== '[{"cents":900}]')
      findings.push(`promise 1: the history of quote/${key} has the inputs ${JSON.stringify(inputs)}`)

    const changes = new Set<number>()
    const reader = await host.awaited(group())
    const consumer = reader.consume(({ seq }) => changes.add(seq))
    await host.settle()
    await host.awaited(consumer.stop())
    await host.awaited(reader.remove())
    if (!changes.has(1) || !changes.has(lastSeq))
      findings.push(`promise 5: of ${lastSeq} entries of quote/${key}, a group heard of [${[...changes]}]`)
    return `quote/${key} makes a call, ${trouble}, and an operator terminates it`
  }
  // Only in virtual time does `settle` wait for consumers. The row is never drawn: its test adds it to its plans.
  return { weight: 0, hosts: ['virtual'], run }
}
