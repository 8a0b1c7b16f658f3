/** Converts the rows of a file into records of order events, in one form. */
import { isDeepStrictEqual } from 'node:util'
import { createScaleFinder } from './currencies.ts'
import { eventTypes, namesEvent, typeIn } from './event-types.ts'
import { InputError } from './input-error.ts'
import type { Row } from './input-rows.ts'
import { isGuest } from './placeholders.ts'
import {
  currencyIn,
  hasUnrelatedType,
  isCustomerField,
  isThere,
  type PlainOrder,
  plainOrderIn,
  withoutFurtherItems,
} from './plain-orders.ts'
import { isRounded, withoutZeroFraction } from './rounded-numbers.ts'
import { learnAmount, learnTime, numberIn, type Spelling, timeIn } from './spellings.ts'
import { isAbandoned } from './statuses.ts'

/** One row of the input. `ts` is in UTC, `YYYY-MM-DD hh:mm:ss`. */
export interface OrderRecord {
  readonly ts: string
  readonly order_id: string
  readonly type: string
  readonly [field: string]: unknown
}

export interface ReadOptions {
  readonly withRepeats?: boolean
  /** The currency of the rows that name none. */
  readonly currency?: string | undefined
  /** Decides what `1,250` means, whatever the file's other amounts suggest. */
  readonly decimalMark?: ',' | '.' | undefined
}

/** An amount such as `1,250`, in a file that does not show whether the mark is for thousands or for decimals. */
export class AmbiguousAmountError extends InputError {}

const written = /^(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d)$/

/** Fields of items and payments that contain numbers. */
const AMOUNTS = { items: ['price', 'freight'], payments: ['value'] } as const

/** When the orders of a file without any times arrive. It is fixed, so that each run has the same result. */
const UNDATED = '2026-01-01 12:00:00'

/**
 * Converts all rows of the input. A plain order becomes a purchase and the approval of its payment. A purchase records
 * the scale of its row's currency, as it does in the service.
 * @throws InputError with the position of the first row that is wrong or ambiguous.
 */
export function recordsOf(rows: readonly Row[]): OrderRecord[] {
  const findScale = createScaleFinder('Convert the amounts, or name the currency by a code such as JPY.')
  return Array.from(recordsWithRows(rows.filter(row => !isAbandoned(row))), ([record, { fields }]) => {
    const amountScale = record.type === 'PURCHASED' && findScale(currencyIn(fields))
    return amountScale ? { ...record, intake: { amountScale, ...Object(record.intake) } } : record
  })
}

/**
 * As `recordsOf`, one at a time, for a reader that wants further columns of a record's row. A row that repeats a plain
 * order with the same values is usually skipped. With `withRepeats`, it yields the purchase again, since its further
 * columns may differ.
 */
export function* recordsWithRows(
  given: readonly Row[],
  { withRepeats = false, currency, decimalMark }: ReadOptions = {},
): Generator<[OrderRecord, Row]> {
  const rows = withoutRefunds(withoutFurtherItems(withoutUnrelatedTypes(given)))
  // A first pass learns the file's formats of dates and numbers, which decide values such as `03/04/2026` and `1,250`.
  const spelling: Spelling = {}
  for (const row of rows) learn(row, currencyIn(row.fields) ?? currency, spelling)
  if (decimalMark) spelling.decimal = decimalMark
  const ts = rows.some(mayHaveTime) ? undefined : UNDATED
  // A row without a customer counts as a guest's only if the file has a known column for customers. Otherwise the
  // customers may be in a column with an unknown name, and the row is refused.
  const mayHaveGuests = rows.some(({ fields, columns }) =>
    (columns ?? Object.keys(fields)).some(isCustomerField),
  )
  const purchaseIn = (order: PlainOrder, place: string): OrderRecord => {
    const guest = mayHaveGuests ? guestOf(order.id) : undefined
    return purchaseOf({ ...order, customer: order.customer ?? guest }, place, spelling, ts)
  }
  // The first row of each plain order, by the order's id. A later row with that id must have the same purchase.
  const firsts = new Map<string, Row>()
  for (const [index, row] of rows.entries()) {
    const order = plainOrderIn(row.fields)
    if (order === undefined) {
      yield [recordOf(row, spelling), row]
      continue
    }
    // Different orders share an id that a spreadsheet has rounded, so each gets the number of its row.
    const purchase = purchaseIn(isRounded(order.id) ? { ...order, id: `row-${index + 1}` } : order, row.place)
    const { order_id } = purchase
    const first = firsts.get(order_id)
    if (first === undefined) {
      firsts.set(order_id, row)
      yield [purchase, row]
      yield [{ ts: purchase.ts, order_id, type: 'PAYMENT_APPROVED' }, row]
    } else if (!isDeepStrictEqual(purchaseIn(plainOrderIn(first.fields)!, first.place), purchase))
      throw new InputError(
        row.place,
        'one row for each order',
        `${shown(order_id)} again, with other values than at ${first.place}`,
      )
    else if (withRepeats) yield [purchase, row]
  }
}

/**
 * Ignores a column `type` that is not about events, as with the value `online`. If any row names an event, the column
 * stays: an unknown type is then a mistake, and must not become a purchase.
 */
function withoutUnrelatedTypes(rows: readonly Row[]): readonly Row[] {
  if (
    rows.some(({ fields }) => namesEvent(fields.type)) ||
    !rows.some(({ fields }) => hasUnrelatedType(fields))
  )
    return rows
  return rows.map(row => ({ ...row, fields: { ...row.fields, type: undefined } }))
}

/**
 * WooCommerce's analytics give each refund a row under the number of its order, which may be older than the export. Its
 * net sales are negative, or 0 if only the shipping was refunded.
 */
function withoutRefunds(rows: readonly Row[]): readonly Row[] {
  const idOf = ({ fields }: Row): unknown => plainOrderIn(fields)?.id
  // The sign of a row's net sales, or undefined if the row takes its amount from another column. The sign is read from
  // the text, since the file's format of numbers is not known yet.
  const signOf = ({ fields }: Row): number | undefined => {
    if (!isThere(fields.net_sales) || plainOrderIn(fields)?.amount !== fields.net_sales) return undefined
    const text = String(fields.net_sales)
    if (!/[1-9]/.test(text)) return 0
    return /^\D*[-−]/.test(text) ? -1 : 1
  }
  // A row of 0 is a refund only if its order also has a row with a sale. Otherwise it is a free order.
  const sold = new Set(rows.filter(row => signOf(row) === 1).map(idOf))
  return rows.filter(row => !(signOf(row) === -1 || (signOf(row) === 0 && sold.has(idOf(row)))))
}

/**
 * Whether a row may have a time. A time in a column with an unknown name counts too: if it were ignored, all orders
 * would get the same time, and each customer's orders would look like a burst.
 */
function mayHaveTime({ fields }: Row): boolean {
  const order = plainOrderIn(fields)
  // A row that is not a plain order is an event, and an event must have a time.
  if (order === undefined || order.time !== undefined) return true
  const known = Object.values(order)
  return Object.values(fields).some(value => !known.includes(value) && timeIn(value, {}) !== 'none')
}

/** Learns the formats of times and numbers from a row, to interpret ambiguous ones. */
function learn({ fields }: Row, currency: string | undefined, spelling: Spelling): void {
  const order = plainOrderIn(fields)
  learnAmount(order?.amount, currency, spelling)
  learnTime(order?.time ?? fields.ts, spelling)
  learnTime(fields.estimated, spelling)
  for (const [list, names] of Object.entries(AMOUNTS))
    for (const part of [fields[list] ?? []].flat() as Record<string, unknown>[])
      for (const name of names) learnAmount(part?.[name], currency, spelling)
}

/**
 * Converts a row that is an event.
 * @throws InputError with the position, when it is not a record of an order or is ambiguous.
 */
export function recordOf({ place, fields }: Row, spelling: Spelling): OrderRecord {
  const { order_id, estimated, reason, shipment } = fields
  const customer = withoutZeroFraction(fields.customer)
  const orderId = id("an order's id in 'order_id'", order_id, place)
  const type = typeIn(fields.type)
  if (!eventTypes.has(type))
    throw new InputError(
      place,
      `a type, one of OrderCreated, ${[...eventTypes].join(', ')}, in 'type'`,
      shown(fields.type),
    )
  const record = {
    ...fields,
    ts: time('ts', fields.ts, place, spelling),
    order_id: orderId,
    type,
    ...(typeof shipment === 'number' && { shipment: String(shipment) }),
  }
  if (type === 'CANCEL') return { ...record, reason: isThere(reason) ? String(reason) : 'not given' }
  if (type !== 'PURCHASED') return record
  if (customer === undefined || customer === null || customer === '')
    throw new InputError(place, "a customer's id in 'customer'", shown(customer))
  return {
    ...record,
    customer: isGuest(customer) || isRounded(customer) ? guestOf(orderId) : String(customer).trim(),
    items: parts('items', fields.items, place, spelling),
    payments: parts('payments', fields.payments, place, spelling),
    ...(isThere(estimated) && { estimated: time('estimated', estimated, place, spelling) }),
  }
}

/** Guests must not count as one customer, whose orders would be a burst. */
function guestOf(orderId: unknown): string {
  return `guest:${String(orderId).trim()}`
}

/**
 * Returns the purchase of a plain order.
 * @param ts the time to use if the order has none
 */
function purchaseOf(order: PlainOrder, place: string, spelling: Spelling, ts?: string): OrderRecord {
  const value = number("'amount'", order.amount, place, spelling) / order.divisor
  if (value < 0) throw new InputError(place, "0 or more in 'amount'", shown(order.amount))
  return {
    order_id: id("an order's id in 'id'", order.id, place),
    ts: time('time', order.time ?? ts, place, spelling),
    type: 'PURCHASED',
    customer: id("a customer's id in 'customer'", order.customer, place),
    // An order that pays nothing is rejected as underpaid, unless its items cost nothing too. So it gets a free item.
    items: value === 0 ? [{ sku: 'free', seller: 'shop', price: 0, freight: 0 }] : [],
    payments: [{ type: 'card', installments: 1, value }],
  }
}

function id(expected: string, given: unknown, place: string): string {
  const text = typeof given === 'string' || typeof given === 'number' ? String(given).trim() : ''
  if (text === '') throw new InputError(place, expected, shown(given))
  return text
}

/** @throws InputError */
export function time(name: string, given: unknown, place: string, spelling: Spelling): string {
  const at = timeIn(given, spelling)
  if (typeof at === 'number') return writtenTime(at)
  if (at === 'ambiguous')
    throw new InputError(
      place,
      `a date in '${name}' that can be read in one way, like 2018-05-17`,
      `${shown(given)}, which may have the day or the month first`,
    )
  throw new InputError(place, `a time like '2018-05-17 12:00:00' in '${name}'`, shown(given))
}

function parts(name: keyof typeof AMOUNTS, given: unknown, place: string, spelling: Spelling): object[] {
  if (typeof given !== 'object' || given === null)
    throw new InputError(place, `a purchase with a list of '${name}'`, shown(given))
  // A single object is accepted as a list of one.
  return [given].flat().map((part: unknown, index) => {
    const at = `${name}[${index}]`
    if (typeof part !== 'object' || part === null)
      throw new InputError(place, `an object in ${at}`, shown(part))
    const fields = part as Record<string, unknown>
    const amounts = AMOUNTS[name].map(amount => [
      amount,
      number(`${at}.${amount}`, fields[amount], place, spelling),
    ])
    return { ...fields, ...countsIn(fields), ...Object.fromEntries(amounts) }
  })
}

/** Converts `seq` and `installments` from text to numbers. */
function countsIn(fields: Record<string, unknown>): object {
  const counts = ['seq', 'installments'].filter(name => /^\d+$/.test(String(fields[name])))
  return Object.fromEntries(counts.map(name => [name, Number(fields[name])]))
}

function number(name: string, given: unknown, place: string, spelling: Spelling): number {
  const value = numberIn(given, spelling)
  if (typeof value === 'number') return value
  if (value === 'ambiguous')
    throw new AmbiguousAmountError(
      place,
      `a number in ${name} that can be read in one way, like 1234 or 1.23`,
      `${shown(given)}, whose mark may be for thousands or decimals`,
    )
  throw new InputError(place, `a number in ${name}`, shown(given))
}

function shown(value: unknown): string {
  return typeof value === 'string'
    ? `'${value.slice(0, 40)}'`
    : value === undefined
      ? 'nothing'
      : String(value)
}

/** Converts a time in the shop's format to milliseconds since 1970; NaN when it is invalid. */
export function timeOf(ts: string): number {
  const [, day, time] = written.exec(ts) ?? []
  return Date.parse(`${day}T${time}Z`)
}

/** Converts milliseconds since 1970 to the shop's format. */
export function writtenTime(at: number): string {
  return new Date(at).toISOString().slice(0, 19).replace('T', ' ')
}
