/** Which payments are Stripe's, and what a purchase needs so that they can be charged. It does not load the SDK. */
import type { Purchase } from '../../actors/common/purchase.ts'
import { hasFractions } from '../../input/currencies.ts'
import { BadMessage } from '../intake/bad-message.ts'
import type { Gateway } from '../providers/gateway.ts'

/** The default of STRIPE_MARK, and the key of purchases that have recorded none. */
export const defaultMark = 'perdure_order'

/** A client secret begins with its intent's id, and must not be stored. */
const isIntentId = (reference = ''): boolean => /^pi_\w+$/.test(reference) && !reference.includes('_secret_')

export const isPaymentIntent = ({ reference }: { readonly reference?: string }): boolean =>
  isIntentId(reference)

export const isPaidWith = (purchase: Purchase | undefined, reference: string): boolean =>
  purchase?.instruments.some(one => one.reference === reference) ?? false

/** Sends the calls for a PaymentIntent to Stripe, and the rest to the other gateway. */
export function combineGateways(stripe: Required<Gateway>, other: Gateway | undefined): Required<Gateway> {
  function choose({ reference }: { readonly reference?: string }): Gateway {
    const gateway = isIntentId(reference) ? stripe : other
    if (!gateway) throw new Error('this payment has no PaymentIntent: set GATEWAY_URL or PROVIDERS for it')
    return gateway
  }
  return {
    charge: async request => choose(request).charge(request),
    refund: async request => choose(request).refund(request),
    // If the other gateway has no `refundPart`, the answer says that nothing was paid, and the staff gets a case.
    refundPart: async request => choose(request).refundPart?.(request) ?? { refundId: 'none', paidAmount: 0 },
    release: async request => choose(request).release?.(request) ?? { released: false },
  }
}

/** @throws BadMessage */
export function checkPayments(
  { instruments, currency }: Pick<Purchase, 'instruments' | 'currency'>,
  hasOtherGateway: boolean,
): void {
  const seen = new Set<string>()
  for (const { reference, amount } of instruments) {
    if (reference === undefined) {
      if (hasOtherGateway) continue
      throw new BadMessage(
        'reference: expected the id of a PaymentIntent. ' +
          'For payments without one, such as gift cards, set GATEWAY_URL or PROVIDERS',
      )
    }
    if (!isIntentId(reference))
      throw new BadMessage(
        'reference: expected the id of a PaymentIntent (pi_…), and not its client secret or a Checkout Session',
      )
    // The second charge would take the first one's capture for its own.
    if (seen.has(reference)) throw new BadMessage(`reference: two payments name ${reference}`)
    seen.add(reference)
    if (!currency || !/^[A-Z]{3}$/.test(currency))
      throw new BadMessage('currency: expected a code such as EUR, or set CURRENCY')
    if (!hasFractions(currency) && !Number.isInteger(amount))
      throw new BadMessage(`amount: Stripe takes no fraction of ${currency}, found ${amount}`)
  }
}
