/** The order of idle-machine.ts as a workflow. */
import { defineWorkflow } from '#runtime/index.ts'
import type { BenchOrder } from './order-machine.ts'

const WAIT_MS = 90 * 24 * 3600_000

export const idleWorkflow = defineWorkflow({
  type: 'idle-workflow',
  version: '1',
  types: { events: {} as { type: 'NUDGE' }, context: {} as { nudges: number; order?: BenchOrder } },
  context: { nudges: 0 },
  attributes: ({ context: { order } }) => ({ customer: order?.customer, amount: order?.amount }),
  *run({ receive, context }, order: BenchOrder) {
    context.order = order
    while ((yield* receive('NUDGE', { timeoutMs: WAIT_MS })) !== undefined) context.nudges++
    return order.orderId
  },
})
