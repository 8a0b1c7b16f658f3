/** The definitions, for a runtime, for clients, and for `perdure verify DIR --actors`. */
import { defineMachine, defineStore } from 'perdure'
import { afterSaleMachine } from './after-sale/after-sale.ts'
import { type AfterSale, firstRefund, openCases } from './after-sale/context.ts'
import { caseAttributes, kindAttributes } from './common/cases.ts'
import { fields } from './common/fields.ts'
import { earlierOrders, riskProfileV1 } from './earlier/versions.ts'
import { markSchemas } from './fraud/marks.ts'
import { answerOrder, riskProfileStore, riskQuestion } from './fraud/risk-profile.ts'
import { riskProfileOptions } from './fraud/risk-profile-options.ts'
import type { OrderContext } from './order/context.ts'
import { orderOptions } from './order/options.ts'
import { orderMachine } from './order/order.ts'
import { orderSchemas } from './order/schemas.ts'

export const currentOrder = {
  ...orderOptions,
  machine: orderMachine,
  version: '4',
  // These events must not come from outside: `order.paid` would charge an order that nobody has paid.
  internalEvents: ['order.*'] as const,
  previous: earlierOrders(),
  /**
   * Upgrades an order of an earlier version, but only while it waits. It has then acted on all its facts, and the
   * states and the context have kept their names, so nothing needs to be converted.
   */
  migrate(old: { readonly context: OrderContext; hasTag(tag: 'waiting'): boolean }) {
    if (!old.hasTag('waiting'))
      throw new Error('the order is in the middle of a call: upgrade it again later')
    return { context: old.context }
  },
}

/** Orders, by order id. */
export const order = defineMachine(currentOrder)

const claim = { id: 'string', amount: 'amount', currency: 'string?', reason: 'string' } as const
const fact = { id: 'string', reference: 'string?' } as const
const notice = {
  cause: 'string',
  id: 'string',
  reference: 'string',
  revision: 'number',
  dueAt: 'number?',
} as const

export const currentAfterSale = {
  machine: afterSaleMachine,
  version: '1',
  create: (key: string) => ({ orderId: key }),
  schemas: {
    events: {
      REFUND: fields(claim),
      CHARGEBACK: fields({ ...claim, reportedAt: 'number?' }),
      REFUNDED: fields({ ...claim, ...fact }),
      REFUND_FAILED: fields({ ...fact, amount: 'amount?', reason: 'string' }),
      GATEWAY_NOTICE: fields(notice),
      GATEWAY_ALERT: fields(notice),
      CHARGEBACK_LOST: fields({ ...fact, returned: 'number?' }),
      ORDER_ENDED: fields({ holds: 'array', lateShipments: 'array', mayChange: 'boolean' }),
      CHARGEBACK_REVERSED: fields({ id: 'string' }),
      CLOSE_CASE: orderSchemas.CLOSE_CASE,
    },
  },
  // If a bug blocks a chargeback, the refunds behind it must wait too.
  onBug: 'wait' as const,
  attributes: ({ context }: { readonly context: AfterSale }) => ({
    customer: context.sale?.purchase?.customer,
    amount: context.sale?.purchase?.amount,
    isRefunding: (firstRefund(context, 'waiting') ?? firstRefund(context, 'paying')) !== undefined,
    hasUnmarkedPayment: context.notices?.some(({ cause }) => cause === 'unmarkedPayment'),
    ...caseAttributes(openCases(context)),
    ...kindAttributes(openCases(context)),
  }),
}

/** Refunds, chargebacks and the cases that outlast an order, by order id. */
export const afterSale = defineMachine(currentAfterSale)

/** Risk profiles, by customer. */
export const riskProfile = defineStore({
  ...riskProfileOptions,
  store: riskProfileStore,
  version: '2',
  previous: [riskProfileV1],
  migrate: ({ context }) => ({ context }),
  schemas: { events: markSchemas },
  selectors: {
    // An order's ask sends its purchase to the profile, and gets the result of this selector as the answer.
    [riskQuestion]: ({ context }, now, asksForFraud?: boolean) => answerOrder(context, now, asksForFraud),
  },
})
