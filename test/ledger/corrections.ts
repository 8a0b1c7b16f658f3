/** A run meets a mistake in its code, and a restart brings the correction. It must wait for that, and then end with each call made once. */
import { approvingAgent, type Mistake } from './actors/errand.ts'
import type { Row } from './rows.ts'

export function correctionRows(restart: Row['run']): Record<Mistake, Row> {
  const rowOf = (mistake: Mistake, waitsIn: string): Row => ({
    weight: 0.4,
    // In a cluster the run may stay in the memory of another member, with the old code.
    hosts: ['virtual', 'directory'],
    async run(scene, draw) {
      const { host, outside, findings } = scene
      const key = scene.newId('errand')
      const handle = () => host.client.actor(host.definitions.errand, key)
      const agent = () => handle().child(approvingAgent(outside), 'approver')
      const expectCalls = (...names: string[]): void => {
        const made = outside.calls.map(({ step }) => step).filter(step => step.startsWith(`${key}.`))
        if (made.join() !== names.map(name => `${key}.${name}`).join())
          findings.push(`promise 2: with ${mistake}, ${key} has called ${made}`)
      }
      // Late responses may hold all slots.
      await host.awaited(outside.repair(host.client))
      outside.uncorrected.add(key)
      await host.awaited(handle().start(mistake, { until: waitsIn as never }))
      const waiting = mistake === 'laxToolSchema' && (await host.awaited(agent().waitFor('#waiting')))
      await host.settle()
      expectCalls('pay')
      if (
        waiting &&
        (await host.awaited(host.client.count(host.definitions.errand, { tag: 'waiting' }))) !== 1
      )
        findings.push(`promise 4: the approval of ${key} is in no list`)
      outside.uncorrected.delete(key)
      scene.hasRunChanges ||= mistake === 'missingInput'
      const restarted = await restart(scene, draw)
      if (waitsIn === 'receive') await host.awaited(handle().send({ type: 'GO' }))
      for (const { toolCallId } of waiting ? Object(waiting).context.waiting : [])
        await host.awaited(agent().send({ type: 'TOOL_APPROVAL', toolCallId, approved: true }))
      await host.awaited(handle().output())
      expectCalls('pay', 'ship')
      return `the outside world recovers, errand/${key} meets ${mistake}, and ${restarted} with the correction`
    },
  })
  return {
    latePatch: rowOf('latePatch', 'receive'),
    missingInput: rowOf('missingInput', 'label'),
    returnedGenerator: rowOf('returnedGenerator', 'pack'),
    uncaughtSubclass: rowOf('uncaughtSubclass', 'receive'),
    laxToolSchema: rowOf('laxToolSchema', 'approver'),
  }
}
