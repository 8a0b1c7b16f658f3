/**
 * Turns a record of the input into a command for its order. Some records have a field `final_status`. It tells how the
 * order ended, so it is left out of the command.
 */
import { type OrderRecord, timeOf } from '../orders/input/records.ts'

/** A command for an order actor, to be sent to the runtime process. */
export interface OrderCommand {
  /** `<order id>:<n>`, where n numbers the order's events from 1. */
  readonly id: string
  readonly orderId: string
  readonly event: { readonly type: string; readonly at: number; readonly [field: string]: unknown }
}

/** The command for the nth record of an order. */
export function commandOf(record: OrderRecord, nth: number): OrderCommand {
  const { ts, order_id: orderId, final_status: _, estimated, ...event } = record
  // A record has its times as text, and the event needs milliseconds. `estimated` is the promised delivery date.
  const promised = typeof estimated === 'string' ? { estimated: timeOf(estimated) } : {}
  return { id: `${orderId}:${nth}`, orderId, event: { ...event, ...promised, at: timeOf(ts) } }
}
