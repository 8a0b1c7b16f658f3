/**
 * A coupon is an item with a negative price. The intake gives each coupon to a seller, so the order only adds up lines,
 * as every release does.
 */
import type { OrderItem } from '../../actors/order/events.ts'
import { hasFractions } from '../../input/currencies.ts'

/** Only a coupon for the whole order has no seller. */
export type ListedItem = Omit<OrderItem, 'seller'> & { readonly seller: string | undefined }

const hasSeller = (item: ListedItem): item is OrderItem => item.seller !== undefined
const toCents = (amount: number): number => Math.round(amount * 100)
const sum = (amounts: Iterable<number>): number => [...amounts].reduce((total, one) => total + one, 0)

/**
 * Replaces the coupons without a seller by one line for each shipment, in proportion to the shipments' values.
 * `isSpread` says that there were several shipments to share them.
 * @throws RangeError if a shipment would be worth less than 0
 */
export function applyCoupons(
  listed: readonly ListedItem[],
  currency?: string,
): { items: OrderItem[]; isSpread: boolean } {
  const items = listed.filter(hasSeller)
  if (listed.every(({ price }) => price >= 0)) return { items, isSpread: false }

  const values = new Map<string, number>()
  for (const { seller, price, freight } of items)
    values.set(seller, (values.get(seller) ?? 0) + toCents(price + freight))
  for (const [seller, value] of values) assertNotNegative(value, `the items of the seller '${seller}'`)

  const coupons = listed.filter(item => !hasSeller(item))
  const sku = nameCoupons(coupons)
  let discountLeft = -sum(coupons.map(({ price }) => toCents(price)))
  let valueLeft = sum(values.values())
  assertNotNegative(valueLeft - discountLeft, 'the items')
  const isSpread = discountLeft > 0 && values.size > 1
  const step = findSmallestShare(currency, [discountLeft, ...values.values()])
  // Each shipment takes its share of what is left, so the rounded shares add up to the cent.
  for (const [seller, value] of values) {
    const share = value === 0 ? 0 : step * Math.round((discountLeft / step) * (value / valueLeft))
    if (share > 0) items.push({ sku, seller, price: -share / 100, freight: 0 })
    discountLeft -= share
    valueLeft -= value
  }
  return { items, isSpread }
}

/**
 * Returns the cents to which shares are rounded. A shipment's value must be refundable, so in a currency such as the
 * yen they are whole units, unless the shop has sent fractions itself.
 */
function findSmallestShare(currency: string | undefined, amountsInCents: readonly number[]): number {
  if (currency === undefined || hasFractions(currency)) return 1
  return amountsInCents.every(cents => cents % 100 === 0) ? 100 : 1
}

function assertNotNegative(valueInCents: number, what: string): void {
  if (valueInCents < 0)
    throw new RangeError(
      `the coupons take off ${-valueInCents / 100} more than ${what} cost: list only the amount that was used`,
    )
}

/** Every shipment repeats this name, so it must stay short. */
function nameCoupons(coupons: readonly ListedItem[]): string {
  const names = coupons.map(({ sku }) => sku).join(', ')
  return names.length <= 200 ? names : `${coupons.length} coupons`
}
