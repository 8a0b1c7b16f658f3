/** What an order stores of its purchase. The fraud check and the after-sale actor read the same data. */

/** A condition of REVIEW_IF. It compares an input of the fraud model, such as `shop:risk`, with a value. */
export type Condition =
  | { readonly input: string; readonly operator: '='; readonly value: number | string }
  | { readonly input: string; readonly operator: '>=' | '<='; readonly value: number }

/** How an order runs beside the shop's platform (../order/trial.ts). */
export interface TrialMode {
  /** The platform moves its money, so no gateway is called. */
  readonly isPaidElsewhere?: boolean
  /** Its verdict is only recorded. It calls no mail or carrier, opens no case, and tells the shop nothing. */
  readonly isShadow?: boolean
}

/** What the service's intake, and never its caller, adds to a purchase. */
export interface Intake extends TrialMode {
  /** With `provider`, the shop's own fraud model scores the order. Otherwise the bundled model 2 does. */
  readonly scorer?: 'provider'
  /** A hash of what was bought and how it is paid, which tells a repeat from a second purchase. */
  readonly digest?: string
  /** No PAYMENT_APPROVED will follow. */
  readonly isPaymentApproved?: boolean
  /** The buyer has no account, so `customer` tells nothing about earlier orders. */
  readonly isGuest?: boolean
  /** The amount is one on which a person must decide. */
  readonly isLarge?: boolean
  /** A person must decide if the customer has an unreversed chargeback for fraud. */
  readonly reviewsAfterFraud?: boolean
  /**
   * A person must decide if one of these conditions holds. They are the setting REVIEW_IF at the time of the purchase,
   * with limits on amounts in the purchase's currency.
   */
  readonly reviewIf?: readonly Condition[]
  /** The time for a review, if the shop has set one. */
  readonly reviewMs?: number
  /** For the bundled fraud model: how many units of the currency are worth about a euro. */
  readonly amountScale?: number
  /**
   * The scale of the currency without AMOUNT_SCALE, by which the customer's profile converts their purchases in other
   * currencies. It is recorded only if the shop takes several.
   */
  readonly currencyScale?: number
  /** With Stripe: the metadata key that names the order in its PaymentIntents. 1.2 recorded none. */
  readonly stripeMark?: string
  /** A coupon for the whole order was spread over several shipments, so their values are estimates. */
  readonly hasSpreadCoupon?: boolean
  /** The keyed hashes of the purchase's signals, by name. */
  readonly signals?: Readonly<Record<string, string>>
  /** The shop's own numbers and categories for its fraud model, by name. */
  readonly riskInputs?: Readonly<Record<string, number | string>>
}

/** A payment instrument, in the order in which they are charged. */
export interface Instrument {
  readonly type: string
  readonly amount: number
  readonly reference?: string
}

/** The shipment of one seller. `value`: prices and freight. */
export interface Shipment {
  readonly seller: string
  readonly value: number
}

/** The data of a purchase that later stages need. The complete purchase is published as RAW. */
export interface Purchase {
  readonly customer: string
  readonly at: number
  /** The sum of the payments. */
  readonly amount: number
  /** The sum of prices and freight; undefined where the shop listed no items. */
  readonly listed: number | undefined
  readonly instruments: readonly Instrument[]
  /** At least one. */
  readonly shipments: readonly Shipment[]
  /** The promised delivery date; undefined when there is none. */
  readonly promisedAt: number | undefined
  readonly currency?: string
  readonly intake?: Intake
}
