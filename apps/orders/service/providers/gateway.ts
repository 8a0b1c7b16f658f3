/** The calls of any payment gateway, and the answers that they must give. */
import type { Services } from 'perdure'
import { z } from 'zod'
import { id, paidAmount } from './answers.ts'
import type { protect } from './protect.ts'

export type Gateway = Pick<Services, 'charge' | 'refund' | 'refundPart' | 'release'>

export function createGateway(call: ReturnType<typeof protect<keyof Gateway>>): Required<Gateway> {
  return {
    charge: call('charge', z.object({ receiptId: id })),
    refund: call('refund', z.object({ refunded: z.boolean(), paidAmount })),
    refundPart: call('refundPart', z.object({ refundId: id, paidAmount })),
    release: call('release', z.object({ released: z.boolean() })),
  }
}
