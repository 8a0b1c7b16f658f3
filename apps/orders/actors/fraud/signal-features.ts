/**
 * What is known of one value of a signal, such as one card: its orders, its customers and its chargebacks for fraud.
 * The service and the training both compute it with these functions.
 */
import { hash } from 'node:crypto'
import type { Purchase } from '../common/purchase.ts'
import { addCounts, counted, type FadingCount, faded, noCount, rounded } from './fading-count.ts'
import { type RiskFeatures, type SignalFeatures, windows } from './risk-features.ts'

/** The actor type of the profiles. */
export const signalProfileType = 'signal-profile'

/** The count of distinct customers stops here. */
export const customersMax = 16

/** A profile ends this long after its last use. By then its counts have faded to 2 %. */
export const idleMs = 120 * windows.dayMs

export interface SignalProfile {
  readonly orders: FadingCount
  readonly chargebacks: FadingCount
  /** The latest customers, newest first, each with the time of their last order. */
  readonly customers: readonly (readonly [tag: number, at: number])[]
}

export interface SignalUse {
  readonly type: 'PURCHASE'
  readonly at: number
  /** 16 bits of a hash that stand for the customer (`useBy`). */
  readonly tag: number
}

export const emptySignal: SignalProfile = { orders: noCount, chargebacks: noCount, customers: [] }

/**
 * Builds the event that tells a signal's profile of a purchase. The profile does not get the customer's id, since 16
 * bits of its hash are enough to tell a few customers apart. Guests are told apart by their email addresses, because a
 * guest who comes back gets another id.
 */
export function useBy({ customer, at, intake }: Purchase): SignalUse {
  const person = intake?.isGuest ? (intake.signals?.email ?? 'guest') : customer
  return { type: 'PURCHASE', at, tag: Number.parseInt(hash('sha256', person).slice(0, 4), 16) }
}

/** The keys of the profiles of a purchase's signals, in their order. */
export function profileKeysOf({ intake }: Purchase): string[] {
  return Object.entries(intake?.signals ?? {}).map(([name, hashed]) => `${name}.${hashed}`)
}

/**
 * Adds the answers of the signals' profiles to the features. A signal whose profile has failed is left out.
 * @param answers in the order of `profileKeysOf`
 */
export function withSignals(
  features: RiskFeatures,
  { intake }: Purchase,
  answers: readonly (SignalFeatures | undefined)[],
): RiskFeatures {
  const signals = intake?.signals
  if (signals === undefined) return features
  const named = Object.keys(signals).flatMap((name, index) =>
    answers[index] ? [[name, answers[index]]] : [],
  )
  return { ...features, signals: Object.fromEntries(named) }
}

/** Counts one more order, and notes its customer. If orders come out of turn, a customer keeps the later time. */
export function afterUse(profile: SignalProfile, { at, tag }: SignalUse): SignalProfile {
  const last = profile.customers.find(([other]) => other === tag)?.[1] ?? at
  const customers = profile.customers.filter(([other]) => other !== tag)
  customers.push([tag, Math.max(at, last)])
  return {
    ...profile,
    orders: counted(profile.orders, at, 1),
    customers: customers.sort((a, b) => b[1] - a[1] || a[0] - b[0]).slice(0, customersMax),
  }
}

/** The profile that has seen the orders of both. */
export function mergeSignals(one: SignalProfile, other: SignalProfile): SignalProfile {
  return {
    orders: addCounts(one.orders, other.orders),
    chargebacks: addCounts(one.chargebacks, other.chargebacks),
    // The list is sorted newest first, so a customer whom both profiles know keeps the later time.
    customers: [...one.customers, ...other.customers]
      .sort((a, b) => b[1] - a[1] || a[0] - b[0])
      .filter(([tag], index, all) => all.findIndex(([first]) => first === tag) === index)
      .slice(0, customersMax),
  }
}

/** The features at the latest order, which they include. */
export function signalFeatures({ orders, customers, ...profile }: SignalProfile): SignalFeatures {
  // Counting 0 events only fades the chargebacks to the time of the latest order.
  const chargebacks = counted(profile.chargebacks, orders.at, 0)
  const customersIn = (spanMs: number): number =>
    customers.reduce((sum, [, at]) => sum + faded(orders.at - at, spanMs), 0)
  // The faded number of orders counts as at least 1, so that a fraction of an order cannot inflate the share.
  const share = (span: 'day' | 'week' | 'month'): number => chargebacks[span] / Math.max(1, orders[span])
  return {
    ordersHour: rounded(orders.hour),
    ordersDay: rounded(orders.day),
    ordersMonth: rounded(orders.month),
    customersDay: rounded(customersIn(windows.dayMs)),
    customersMonth: rounded(customersIn(windows.monthMs)),
    chargebacksMonth: rounded(chargebacks.month),
    fraudShareDay: rounded(share('day')),
    fraudShareWeek: rounded(share('week')),
    fraudShareMonth: rounded(share('month')),
  }
}
