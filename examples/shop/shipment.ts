/** A shipment is a fixed sequence of steps, so it is written as a workflow. */
import { type ActivityArguments, activity, defineWorkflow } from 'perdure'
import { z } from 'zod'

const book = activity(
  ({ input: address, services, idempotencyKey }: ActivityArguments<string>) =>
    services.carrier.book(address, idempotencyKey),
  { retry: { attempts: Infinity, maxMs: '10m' } }, // the order is paid, so never give up
)

export const shipment = defineWorkflow({
  type: 'shipment',
  version: '1',
  input: z.object({ address: z.string() }),
  events: { DELIVERED: z.object({}) },
  actors: { book },
  *run({ book, receive, log }, { address }) {
    const tracking = yield* book(address)
    while (!(yield* receive('DELIVERED', { timeoutMs: '7d' }))) log.warn({ tracking }, 'the parcel is late')
    return { tracking }
  },
})
