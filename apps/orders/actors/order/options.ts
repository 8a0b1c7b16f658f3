/** What all versions of the order share. An order is created by the first event that is sent to it. */
import type { Duration } from 'perdure'
import { caseAttributes, kindAttributes } from '../common/cases.ts'
import { inEuros } from '../fraud/signals.ts'
import { casesOfOrder, type TaggedOrder } from './cases.ts'
import { saleOf } from './sale.ts'
import { orderSchemas } from './schemas.ts'

export const orderOptions = {
  create: (key: string) => ({ orderId: key }),
  cancelEvent: (reason: string) => ({ type: 'CANCEL' as const, reason }),
  // A carrier may report on an order that has ended, and the audit trail must have that too.
  unhandled: 'record' as const,
  schemas: { events: orderSchemas },
  selectors: { sale: saleOf },
}

/** An order has the hash of each signal as an attribute, such as `signal_card`. */
export const signalPrefix = 'signal_'

/** What the staff can search orders by. */
export function orderAttributes(snapshot: TaggedOrder) {
  const { purchase, verdict } = snapshot.context
  const signals = Object.entries(purchase?.intake?.signals ?? {})
  const cases = casesOfOrder(snapshot)
  const isInReview = cases.some(({ kind }) => kind === 'review')
  return {
    customer: purchase?.customer,
    amount: purchase?.amount,
    risk: verdict?.probability,
    // Reviews are sorted by this value, since amounts in different currencies cannot be compared.
    reviewEuros: isInReview ? inEuros(purchase!.amount, purchase!) : undefined,
    ...caseAttributes(cases),
    ...kindAttributes(cases),
    ...Object.fromEntries(signals.map(([name, hash]) => [signalPrefix + name, hash])),
  }
}

/**
 * Options that a program adds to the order's definition. Options belong to a version, so the program must give them to
 * each version.
 */
export interface SharedOptions {
  readonly schemas?: typeof orderOptions.schemas
  readonly attributes?: typeof orderAttributes
  readonly rememberIdsMs?: Duration
  readonly retainMs?: Duration
  readonly reserveKeyMs?: Duration
}
