/** The process crashes while an agent's tool with `replay: 'never'` runs. The tool must not run again. */
import { until } from '#test/support/until.ts'
import type { Row } from './rows.ts'

export function onceToolRow(crash: Row['run']): Row {
  return {
    weight: 0.5,
    hosts: ['virtual', 'directory'],
    async run(scene, draw) {
      const { host, outside, findings } = scene
      const key = scene.newId('refunder')
      const handle = () => host.client.actor(host.definitions.refunder, key)
      const runs = () => outside.unkeyedRefunds.filter(run => run.key === key)
      // Late responses may hold all slots.
      await host.awaited(outside.repair(host.client))
      await host.awaited(handle().start({ prompt: key }))
      await host.awaited(until(() => runs()[0]))
      const crashed = await crash(scene, draw)
      runs()[0]!.respond('refunded')
      const { text } = Object(await host.awaited(handle().output()))
      if (runs().length !== 1)
        findings.push(`promise 2: the tool of refunder/${key} has run ${runs().length} times`)
      if (!/may have taken effect/.test(text)) findings.push(`promise 4: refunder/${key} was told '${text}'`)
      return `the outside world recovers, and the tool of refunder/${key} runs while ${crashed}`
    },
  }
}
