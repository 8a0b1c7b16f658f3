/** An agent and a machine with `modelActivity` answer around a crash. Each must publish its answer, with its tokens. */
import type { Row } from './rows.ts'

export function answerRow(crash: Row['run']): Row {
  return {
    weight: 0.5,
    hosts: ['virtual', 'directory'],
    async run(scene, draw) {
      const { host, outside, findings } = scene
      const key = scene.newId('echo')
      const handles = () =>
        [host.definitions.echo, host.definitions.thinker].map(type => host.client.actor(type, key))
      // Late responses may hold all slots.
      await host.awaited(outside.repair(host.client))
      for (const handle of handles()) await host.awaited(handle.start({ prompt: key }))
      const crashed = await crash(scene, draw)
      for (const handle of handles()) {
        await host.awaited(handle.output())
        const events = handle.events({ after: '0' })[Symbol.asyncIterator]()
        const { text, usage } = Object((await host.awaited(events.next())).value?.event)
        await events.return?.()
        if (text !== key || usage.totalTokens !== 2)
          findings.push(`promise 5: ${handle.id} has published '${text}' with ${usage?.totalTokens} tokens`)
      }
      return `the outside world recovers, and echo/${key} and thinker/${key} answer while ${crashed}`
    },
  }
}
