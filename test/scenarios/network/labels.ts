/** The order service has no queue. So a second cluster, with default options, prints labels on a worker. */
import { type ActivityArguments, activity, defineWorkflow } from '#runtime/index.ts'

export const print = activity(
  async ({ input, idempotencyKey, signal }: ActivityArguments<string>) => {
    const body = JSON.stringify({ orderId: input, key: idempotencyKey })
    const response = await fetch(process.env.PRINTER_URL!, { method: 'POST', body, signal })
    return (await response.json()) as { key: string }
  },
  { queue: 'printers' },
)

export const label = defineWorkflow({
  type: 'label',
  version: '1',
  actors: { print },
  *run(tools) {
    return yield* tools.print(tools.key)
  },
})
