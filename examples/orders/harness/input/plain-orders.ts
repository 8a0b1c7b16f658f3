/** The fields of a plain order, which is one row with an id, a customer, an amount and a time, under the names that exports give them. */
import { isOrderCreated, namesEvent } from './event-types.js'

/** Of several names in one row, the first in its list counts. */
const NAMES = {
  id: ['order_id', 'orderid', 'order_number', 'order_no', 'id'],
  customer: ['customer_id', 'customerid', 'customer', 'user_id', 'customer_name'],
  amount: ['amount', 'total', 'total_amount', 'order_total'],
  time: ['ts', 'at', 'created_at', 'order_date', 'date'],
} as const

export type PlainOrder = Readonly<Record<keyof typeof NAMES, unknown>>

export function isHeaderOfPlainOrders(names: readonly string[]): boolean {
  return [NAMES.id, NAMES.customer, NAMES.amount].every(known => known.some(name => names.includes(name)))
}

/** Undefined if the row is another event than `OrderCreated`. That one may leave out its type. */
export function plainOrderIn(fields: Readonly<Record<string, unknown>>): PlainOrder | undefined {
  const { type, items, payments } = fields
  if (type !== undefined && !isOrderCreated(type)) return undefined
  const first = (names: readonly string[]): unknown => names.map(name => fields[name]).find(isThere)
  const [id, customer, amount, time] = [NAMES.id, NAMES.customer, NAMES.amount, NAMES.time].map(first)
  const isOtherEvent = amount === undefined && (customer === undefined || isThere(items ?? payments))
  if (type === undefined && isOtherEvent) return undefined
  const day = /^\d\d?:/.test(String(time)) ? first(['order_date', 'date']) : undefined
  return { id, customer, amount, time: day === undefined ? time : `${day} ${time}` }
}

/** Whether a row is a plain order but for a `type` that names no event, such as `online`. */
export function hasUnrelatedType({ type, ...others }: Readonly<Record<string, unknown>>): boolean {
  return type !== undefined && !namesEvent(type) && plainOrderIn(others)?.amount !== undefined
}

export function isThere(value: unknown): boolean {
  return value !== undefined && value !== null && value !== ''
}
