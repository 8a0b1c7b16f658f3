/** The types of event that a row of the input may have. */

export const eventTypes: ReadonlySet<string> = new Set([
  'PURCHASED',
  'PAYMENT_APPROVED',
  'HANDED_TO_CARRIER',
  'DELIVERED',
  'ESTIMATED_DELIVERY_DEADLINE',
  'CANCEL',
])

/** `Payment approved` is `PAYMENT_APPROVED`. */
export function typeIn(given: unknown): string {
  return String(given ?? '')
    .trim()
    .toUpperCase()
    .replace(/[\s-]+/g, '_')
}

/** Whether a type is a spelling of `OrderCreated`, which marks a row that is a whole order rather than one event. */
export function isOrderCreated(given: unknown): boolean {
  return /^\s*order[\s._-]*created\s*$/i.test(String(given))
}

export function namesEvent(given: unknown): boolean {
  return eventTypes.has(typeIn(given)) || isOrderCreated(given)
}
