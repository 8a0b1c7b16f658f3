/** The schemas of the shop's messages. */
import { z } from 'zod'
import { roundToCents } from '../../actors/common/money.ts'
import { key, line, money, numeric, shortText, signedMoney, time } from './fields.ts'

/**
 * An item of a purchase. The order gets the price of the whole line, and the quantity is only shown to the staff. The
 * fields must keep their order, because the purchase's digest depends on it.
 */
const item = line(
  z
    .object({
      sku: shortText,
      seller: shortText.optional(),
      price: signedMoney,
      quantity: numeric(z.number().min(0).max(1e6)).optional(),
      freight: money.default(0),
    })
    .refine(({ price, freight }) => price >= 0 || freight === 0, 'expected no freight on a coupon')
    .transform(({ sku, seller, price, ...rest }) => ({
      sku,
      // A negative price is a coupon. A coupon without a seller is for the whole order, and is spread over the sellers
      // later. Any other item without a seller is shipped by the shop itself.
      seller: seller ?? (price < 0 ? undefined : 'shop'),
      price: roundToCents(price * (rest.quantity ?? 1)),
      ...rest,
    })),
  { sku: ['productid'], seller: ['sellerid'], price: ['unitprice'], quantity: [], freight: ['freightvalue'] },
)
const payment = line(
  z.object({
    type: shortText,
    installments: numeric(z.int().min(0)).default(1),
    value: money,
    reference: z.unknown().optional(),
  }),
  {
    type: ['paymenttype'],
    installments: ['paymentinstallments'],
    value: ['paymentvalue'],
    reference: [],
  },
)
const items = z.array(item).max(1_000)

const envelope = { orderId: key, ts: time.optional() }
/** The fields of both types of purchase. The `unknown` ones are read in purchase.ts, where the settings are known. */
const purchase = {
  ...envelope,
  customer: key.optional(),
  currency: z.unknown().optional(),
  estimated: time.optional(),
  signals: z.unknown().optional(),
  riskInputs: z.unknown().optional(),
}

/**
 * The fields of a message that reports what has happened at the gateway. An invalid `reference` is dropped and not
 * refused: the money has already moved, and release 1.0 accepted a CHARGEBACK with any value in that field.
 */
const fact = { orderId: key, id: shortText, reference: shortText.optional().catch(undefined) }
const amount = money.refine(amount => amount > 0, 'expected more than 0')
const reason = z.string().max(2_000).default('not given')
/** The fields of a message by which money goes back to the customer. */
const claim = { orderId: key, id: shortText, amount, currency: z.unknown().optional(), reason }

/** Other fields are dropped, so a caller cannot set `intake`. The events of the staff are not here. */
export const Message = z.discriminatedUnion('type', [
  z.object({
    type: z.literal('OrderCreated'),
    ...purchase,
    amount: money,
    reference: z.unknown().optional(),
    items: items.default([]),
    payments: z.never('only the type PURCHASED has payments').optional(),
  }),
  z.object({ type: z.literal('PURCHASED'), ...purchase, items, payments: z.array(payment).max(100) }),
  z.object({ type: z.literal(['PAYMENT_APPROVED', 'ESTIMATED_DELIVERY_DEADLINE']), ...envelope }),
  z.object({ type: z.literal('HANDED_TO_CARRIER'), ...envelope, shipment: shortText.optional() }),
  z.object({ type: z.literal('DELIVERED'), ...envelope, shipment: shortText.optional() }),
  z.object({
    type: z.literal('CANCEL'),
    ...envelope,
    reason,
    // An invalid name is replaced and not dropped, since a CANCEL without `shipment` would cancel all shipments.
    shipment: shortText.catch('unnamed').optional(),
  }),
  z.object({ type: z.literal('REFUND'), ...claim, reportedAt: time.optional() }),
  z.object({ type: z.literal('REFUNDED'), ...claim, ...fact }),
  z.object({ type: z.literal('REFUND_FAILED'), ...fact, amount: amount.optional(), reason }),
  z.object({ type: z.literal('CHARGEBACK'), ...claim, ...fact, reportedAt: time.optional() }),
  z.object({ type: z.literal('CHARGEBACK_LOST'), ...fact, returned: money.optional() }),
  z.object({ type: z.literal('CHARGEBACK_REVERSED'), orderId: key, id: shortText }),
])
export type PurchaseMessage = Extract<z.infer<typeof Message>, { type: 'OrderCreated' | 'PURCHASED' }>
export type Claim = Extract<z.infer<typeof Message>, { id: string }>
