/**
 * An agent pays two equal vouchers. The first reply to each is lost, and the process crashes before the model's
 * repeated call runs. The gateway must see exactly two keys.
 */
import type { Row } from './rows.ts'

const isAtRest = (snapshot: object) =>
  Object(snapshot).status !== 'active' || Object(snapshot).hasTag('waiting')

export function repeatedToolCallRow(crash: Row['run']): Row {
  return {
    weight: 0.5,
    hosts: ['virtual', 'directory'],
    async run(scene, draw) {
      const { host, outside, findings } = scene
      const key = scene.newId('rewarder')
      const handle = () => host.client.actor(host.definitions.rewarder, key)
      const waitingCall = async () =>
        Object(await host.awaited(handle().waitFor('#waiting'))).context.waiting[0]
      // Late responses may hold all slots.
      await host.awaited(outside.repair(host.client))
      await host.awaited(handle().start({ prompt: key }))
      let crashed: unknown
      for (let calls = 0; calls < 4; calls++) {
        const { toolCallId } = await waitingCall()
        if (calls === 1) crashed = await crash(scene, draw)
        await host.awaited(handle().ask({ type: 'TOOL_APPROVAL', toolCallId, approved: true }))
      }
      await host.awaited(handle().waitFor(isAtRest))
      const paid = outside.voucherKeys.get(key)?.size
      if (paid !== 2) findings.push(`promise 2: rewarder/${key} has paid ${paid} of 2 vouchers`)
      return `the outside world recovers, and rewarder/${key} repeats a failed call while ${crashed}`
    },
  }
}
