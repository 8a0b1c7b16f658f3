/** A bot that places small orders with one stolen card, each from a new account. */
import type { OrderCommand } from '../../apps/demo/order-record.ts'

/** @param card stands for the keyed hash that the service's intake makes of a card's fingerprint */
export function botPurchases(count: number, card: string, at: number = Date.now()): OrderCommand[] {
  return Array.from({ length: count }, (_, n) => {
    const orderId = `${card}-${n}`
    const event = {
      type: 'PURCHASED',
      at,
      customer: `account-${orderId}`,
      items: [{ sku: 'sticker', seller: 'shop', price: 5, freight: 0 }],
      payments: [{ type: 'credit_card', installments: 1, value: 5 }],
      intake: { signals: { card } },
    }
    return { id: `${orderId}:1`, orderId, event }
  })
}
