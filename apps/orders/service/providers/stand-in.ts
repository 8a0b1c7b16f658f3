/** Pretends to be a gateway, mail service or carrier that is not configured. */
import type { Gateway } from './gateway.ts'

/** Stored orders have this id as the receipt of their pretended charges. */
const standInId = 'stand-in'

/** Its answer fits all calls of all providers. */
export async function standIn() {
  return {
    receiptId: standInId,
    messageId: standInId,
    bookingId: standInId,
    refundId: standInId,
    refunded: true,
    released: true,
    cancelled: true,
  }
}

/**
 * Lets the stand-in refund what it has charged, also after the shop has connected a gateway. That gateway has never
 * taken the money, and would pay it out of the shop's balance or for another payment.
 */
export function keepTestOrdersFrom<Calls extends Gateway>(gateway: Calls): Calls & Gateway {
  const { refund, refundPart } = gateway
  return {
    ...gateway,
    refund: (request, signal) => (request.receiptId === standInId ? standIn() : refund(request, signal)),
    ...(refundPart && {
      refundPart: (request, signal) =>
        request.receiptId === standInId ? standIn() : refundPart(request, signal),
    }),
  }
}
