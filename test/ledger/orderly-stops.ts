/**
 * A runtime is stopped while a consumer's handler keeps the stop waiting. The handler's event is of an actor whose
 * input has many small objects. Meanwhile the runtime applies commands, but it begins no call.
 */
import { untilTrue } from '#test/support/until.ts'
import type { DirectoryHost } from './hosts.ts'
import type { Row } from './rows.ts'

export function orderlyStopRow(sends: Row['run']): Row {
  const run: Row['run'] = (scene, draw) =>
    scene.withoutConsumers(async () => {
      const { host, outside, findings } = scene
      const key = scene.newId('quote')
      const quote = () => host.client.actor(host.definitions.quote, key)
      const group = () => host.client.consumerGroup(key, host.definitions.quote, { events: ['$changed'] })
      const handler = Promise.withResolvers<void>()
      let isHandling = false
      const reader = await group()
      reader.consume(() => {
        isHandling = true
        return handler.promise
      })
      await quote().start({ rows: Array.from({ length: 20_000 }, () => ({})) })
      await untilTrue('the handler runs', () => isHandling)
      await quote().terminate('by the plan')
      await host.settle()

      const stopped = (host as DirectoryHost).client.stop({ graceMs: 0 })
      const before = outside.calls.length
      const line = await sends(scene, draw)
      await host.settle()
      for (const { step, isAction } of outside.calls.slice(before))
        if (!isAction) findings.push(`promise 4: ${step} has begun after the stop`)
      handler.resolve()
      await stopped
      await host.crash()
      await (await group()).remove()
      return `the process stops under a slow consumer, while ${line}`
    })
  // The row is never drawn: its test adds it to its plans.
  return { weight: 0, hosts: ['directory'], run }
}
