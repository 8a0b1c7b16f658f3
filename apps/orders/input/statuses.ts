/** What the status in an export of a shop or gateway says about a row's money. An unknown one says nothing. */
import type { Row } from './input-rows.ts'
import { isThere, NAMES, plainOrderIn } from './plain-orders.ts'

const statusColumns = ['financial_status', 'payment_status', 'transaction_status', 'order_status', 'status']

/** Whether any status column matches. A leading `wc-` is ignored, since WooCommerce writes `wc-failed` for `Failed`. */
function hasStatus({ fields }: Row, pattern: RegExp): boolean {
  return statusColumns.some(
    name => isThere(fields[name]) && pattern.test(String(fields[name]).trim().replace(/^wc-/i, '')),
  )
}

export const hasFailed = (row: Row): boolean =>
  hasStatus(row, /^(failed|declined|denied|requires_(payment_method|source|action|confirmation))$/i)

/**
 * Whether the payment was refunded, voided or the like. The shop has then kept no money, so no chargeback could have
 * come.
 */
export const isUndone = (row: Row): boolean =>
  hasStatus(row, /^(refunded|void(ed)?|cancell?ed|expired|reversed)$/i)

/** Adyen has no column for the status, and gives a payment the type `Settled`. */
export const isPaid = (row: Row): boolean =>
  hasStatus(row, /^(paid|partially[ _](paid|refunded)|succeeded|captured|settled|processing|completed?)$/i) ||
  /^\s*settled\s*$/i.test(String(row.fields.type))

const isUnpaid = (row: Row): boolean =>
  hasFailed(row) || hasStatus(row, /^(cancell?ed|expired|incomplete|unpaid|uncaptured|pending)$/i)

/** Whether a row is a payment that was begun and never made. Stripe's export gives those no id. */
export function isAbandoned(row: Row): boolean {
  if (NAMES.id.some(name => isThere(row.fields[name]))) return false
  // Shopify has the id in `name`, which `plainOrderIn` knows. The type is cleared so that it reads any row as an order.
  return isUnpaid(row) && plainOrderIn({ ...row.fields, type: undefined })?.id === undefined
}

/** Whether the shop has won the row's dispute. A closed inquiry counts too, since it has never become a chargeback. */
export const isDisputeWon = ({ fields }: Row): boolean =>
  isThere(fields.dispute_status) && /^\s*(won|warning_closed)\s*$/i.test(String(fields.dispute_status))
