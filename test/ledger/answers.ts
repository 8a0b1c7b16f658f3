/** An agent answers around a crash. It must publish that answer, with its tokens. */
import type { Row } from './rows.js'

export function answerRow(crash: Row['run']): Row {
  return {
    weight: 0.5,
    hosts: ['virtual', 'directory'],
    needsNewNames: true,
    async run(scene, draw) {
      const { host, outside, findings } = scene
      const key = scene.newId('echo')
      const handle = () => host.client.actor(host.definitions.echo, key)
      // Late responses may hold all slots.
      await host.awaited(outside.repair(host.client))
      await host.awaited(handle().start({ prompt: key }))
      const crashed = await crash(scene, draw)
      await host.awaited(handle().output())
      const events = handle().events({ after: '0' })[Symbol.asyncIterator]()
      const { text, usage } = Object((await host.awaited(events.next())).value?.event)
      await events.return?.()
      if (text !== key || usage.totalTokens !== 2)
        findings.push(`promise 5: ${key} has published '${text}' with ${usage?.totalTokens} tokens`)
      return `the outside world recovers, and echo/${key} answers while ${crashed}`
    },
  }
}
