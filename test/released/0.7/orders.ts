/** The shop of 0.7, and the two orders that it stored. */
import { Shop } from '../shop.ts'

export const booked = { orderId: 'booked é', customer: 'ann', amount: 19.99 }

export function openShop(directory: string, now: string): Promise<Shop> {
  return new Shop({
    directory,
    now,
    settings: providers =>
      Object.fromEntries(
        ['gateway', 'mail', 'carrier', 'fraud'].flatMap(name => [
          [`${name.toUpperCase()}_URL`, `${providers}/${name}`],
          [`${name.toUpperCase()}_TOKEN`, name],
        ]),
      ),
    answer: ({ url, body }) => ({
      status: url === '/gateway/charge' && body.orderId === 'declined' ? 402 : 200,
      body: {
        receiptId: `r-${body.orderId}`,
        refunded: body.orderId !== 'declined',
        messageId: 'm',
        bookingId: 'b',
        cancelled: true,
        decision: body.orderId === 'doubtful' ? 'review' : 'accept',
        probability: 0.5,
        model: 'ours',
      },
    }),
  }).open()
}

export async function storeOrders(directory: string): Promise<void> {
  await using shop = await openShop(directory, '2026-12-31T02:00:00Z')
  await shop.start()
  await shop.post(booked)
  await shop.post({
    type: 'PURCHASED',
    orderId: 'unpaid',
    customer: 'bo',
    items: [{ sku: 'a', seller: 'cy', price: 10, quantity: 2, freight: 5 }],
    payments: [{ type: 'voucher', value: 25 }],
  })
  await shop.waitForOrder(booked.orderId, { state: { open: { stage: 'awaitingCarrier' } } })
  await shop.waitForOrder('unpaid', { verdict: {} })
}
