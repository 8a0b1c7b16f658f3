/** An intent's mark is the entry of its metadata that names its order. Each service on an account has its own key. */
import type Stripe from 'stripe'
import type { Purchase } from '../../actors/common/purchase.ts'
import { key as orderKey } from '../intake/fields.ts'
import type { Orders } from './orders.ts'
import { defaultMark, isPaidWith } from './payments.ts'

type Intent = Stripe.PaymentIntent

/** The value is read as a message's `orderId` is. */
const readMark = ({ metadata }: Intent, key: string): string | undefined =>
  orderKey.safeParse(metadata[key]).data

/** The value that STRIPE_MARK had when the purchase was recorded. */
const keyOf = ({ intake }: Purchase): string => intake?.stripeMark ?? defaultMark

export class IntentMarks {
  /** STRIPE_MARK. A purchase also keeps the key under which it was recorded. */
  readonly key: string
  readonly #orders: Orders

  constructor(key: string, orders: Orders) {
    this.key = key
    this.#orders = orders
  }

  /**
   * Tells whether an intent that the order's purchase names is marked for this order, for another, or not at all.
   * STRIPE_MARK may have changed since the purchase, so the key that the purchase has recorded is tried too.
   */
  async check(orderId: string, intent: Intent): Promise<'own' | 'other' | 'missing'> {
    const current = readMark(intent, this.key)
    if (current === orderId) return 'own'
    const purchase = await this.#orders.findPurchase(orderId)
    const marked = purchase ? readMark(intent, keyOf(purchase)) : current
    if (marked === undefined) return 'missing'
    return marked === orderId ? 'own' : 'other'
  }

  /** The order that an event of this intent is about, unless the shop's platform handles that order's money. */
  async findOrder(intent: Intent): Promise<string | undefined> {
    const current = readMark(intent, this.key)
    if (current === undefined) return await this.#findByEarlierKey(intent)
    const purchase = await this.#orders.findPurchase(current)
    const isTrial = purchase ? purchase.intake?.isPaidElsewhere : (await this.#orders.find(current))?.isShadow
    if (isTrial) return undefined
    // The intent may have marks under two keys. An order whose purchase names the intent is preferred. Without such an
    // order, the mark under the present key counts, since that order's purchase may be still to come.
    return isPaidWith(purchase, intent.id) ? current : ((await this.#findByEarlierKey(intent)) ?? current)
  }

  /**
   * Finds the order of an intent that is marked under an earlier value of STRIPE_MARK. Another service may use that
   * key, with the same order ids, so the purchase must name the intent.
   */
  async #findByEarlierKey(intent: Intent): Promise<string | undefined> {
    for (const key of Object.keys(intent.metadata)) {
      const orderId = readMark(intent, key)
      if (orderId === undefined || key === this.key) continue
      const purchase = await this.#orders.findPurchase(orderId)
      if (purchase === undefined || purchase.intake?.isPaidElsewhere) continue
      if (keyOf(purchase) === key && isPaidWith(purchase, intent.id)) return orderId
    }
    return undefined
  }
}
