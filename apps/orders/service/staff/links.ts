/** Links from the staff's pages to the shop and to Stripe's Dashboard. */
import { html } from 'hono/html'
import type { Settings } from '../settings.ts'
import type { Html } from './layout.ts'

export interface Links {
  /** Undefined without ORDER_LINK. */
  toShop(orderId: string): Html | undefined
  /** The plain reference, unless it names a payment at Stripe. */
  toPayment(reference: string): Html | string
}

export function createLinks({ ORDER_LINK, GATEWAY, STRIPE_SECRET_KEY = '' }: Settings): Links {
  const payments = `https://dashboard.stripe.com/${STRIPE_SECRET_KEY.includes('_test_') ? 'test/' : ''}payments`
  return {
    toShop(orderId) {
      const url = ORDER_LINK?.replaceAll('{orderId}', encodeURIComponent(orderId))
      return url ? html`<a href="${url}" target="_blank">Open in the shop</a>` : undefined
    },
    toPayment(reference) {
      if (GATEWAY !== 'stripe' || !/^pi_\w+$/.test(reference)) return reference
      return html`<a href="${payments}/${reference}" target="_blank">${reference} at Stripe</a>`
    },
  }
}
