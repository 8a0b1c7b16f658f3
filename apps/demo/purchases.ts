/** Purchases for measurements, without the later events of their orders. */
import type { OrderFact } from '../orders/actors/order/events.ts'
import { generateOrders } from './order-generator.ts'
import { commandOf } from './order-record.ts'

export interface Purchase {
  readonly orderId: string
  readonly event: Extract<OrderFact, { type: 'PURCHASED' }>
}

const deliveryMs = 14 * 24 * 3_600_000

/** The purchases of generated orders, dated now. */
export function generatePurchases(count: number, seed: number): Purchase[] {
  const at = Date.now()
  const records = [...generateOrders(count, seed)].filter(({ type }) => type === 'PURCHASED')
  return [...new Map(records.map(record => [record.order_id, record])).values()].map(record => {
    const { orderId, event } = commandOf(record, 1)
    return { orderId, event: { ...event, at, estimated: at + deliveryMs } as unknown as Purchase['event'] }
  })
}
