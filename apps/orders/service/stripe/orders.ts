/** Lets the Stripe gateway and its event handlers read the orders and after-sale actors, and send them messages. */
import type { Client, Duration } from 'perdure'
import {
  type AfterSaleMessage,
  type GatewayNotice,
  isReturned,
  type Release,
} from '../../actors/after-sale/context.ts'
import { isAlert, isNewNotice } from '../../actors/after-sale/gateway-notices.ts'
import type { Purchase } from '../../actors/common/purchase.ts'
import type { OrderContext } from '../../actors/order/context.ts'
import { afterSale, order } from '../definitions.ts'
import { deliver } from '../delivery/delivery.ts'
import { findPurchase } from '../delivery/find-purchase.ts'
import { readMessage } from '../intake/intake.ts'
import { PaymentNotReady } from './client.ts'

export type Message =
  AfterSaleMessage | { readonly type: 'PAYMENT_APPROVED' | 'CANCEL'; readonly reason?: string }

export interface OrderPayment {
  readonly orderId: string
  readonly reference?: string
}

export class Orders {
  readonly #client: () => Promise<Client>

  /** @param client a function, since the runtime is created with the gateway */
  constructor(client: () => Promise<Client>) {
    this.#client = client
  }

  async find(orderId: string): Promise<OrderContext | undefined> {
    return (await (await this.#client()).actor(order, orderId).getSnapshot())?.context
  }

  async findPurchase(orderId: string): Promise<Purchase | undefined> {
    return await findPurchase(await this.#client(), orderId)
  }

  /**
   * Waits for the order's purchase, but only for a few seconds, since Stripe is waiting for the answer to its event.
   */
  async waitForPurchase(orderId: string): Promise<Purchase | undefined> {
    const snapshot = await (await this.#client())
      .actor(order, orderId)
      .waitFor(({ context, status }) => context.purchase !== undefined || status !== 'active', {
        timeoutMs: '4s',
      })
      .catch(() => undefined)
    return snapshot?.context.purchase
  }

  /** The release of this payment, if it has begun. */
  async findRelease(orderId: string, reference: string): Promise<Release | undefined> {
    const snapshot = await (await this.#client()).actor(afterSale, orderId).getSnapshot()
    return snapshot?.context.releases?.find(one => one.reference === reference)
  }

  /** Returns the stored notices of one payment, or all of the order's notices. */
  async findNotices(orderId: string, reference?: string): Promise<GatewayNotice[]> {
    const snapshot = await (await this.#client()).actor(afterSale, orderId).getSnapshot()
    return (
      snapshot?.context.notices?.filter(one => reference === undefined || one.reference === reference) ?? []
    )
  }

  /** The orders with an open case that know of this intent, although it has no mark. */
  async *findByUnmarked(reference: string): AsyncGenerator<string> {
    for await (const { key, attributes } of (await this.#client()).list(afterSale, {
      where: { needsStaff: true },
    }))
      if (attributes.hasUnmarkedPayment && (await this.findNotices(key, reference)).length > 0) yield key
  }

  /** The payments for which orders have been waiting for an hour or more, newest first. */
  async *findAwaitedPayments(newerThanMs?: Duration): AsyncGenerator<OrderPayment> {
    const query = {
      state: 'open.stage.awaitingPayment',
      status: 'active',
      olderThanMs: '1h',
      newerThanMs,
      order: 'newest',
    } as const
    for await (const { key: orderId } of (await this.#client()).list(order, query)) {
      const purchase = (await this.find(orderId))?.purchase
      if (purchase && !purchase.intake?.isPaidElsewhere)
        for (const { reference } of purchase.instruments) yield { orderId, reference }
    }
  }

  /** The payments that could not be canceled at their order's end, and that the customer may have made since. */
  async *findUnreleasedPayments(newerThanMs: Duration): AsyncGenerator<OrderPayment> {
    const client = await this.#client()
    for await (const { key: orderId } of client.list(afterSale, { status: 'active', newerThanMs })) {
      const context = (await client.actor(afterSale, orderId).getSnapshot())?.context
      if (!context?.releases) continue
      for (const { status, reference } of context.releases) {
        // A release is `unchanged` if the gateway has released nothing. If a refund of the payment has failed, the
        // staff has got a case for it.
        const isLeftToStaff = context.failures?.some(one => one.reference === reference)
        if (status === 'unchanged' && !isLeftToStaff && !isReturned(context, reference))
          yield { orderId, reference }
      }
    }
  }

  /** Sends a notice, and resolves when it is stored. The command needs no id, since the actor recognizes a repeat. */
  async notify(orderId: string, notice: GatewayNotice): Promise<void> {
    const actor = (await this.#client()).actor(afterSale, orderId)
    const type = isAlert(notice) ? 'GATEWAY_ALERT' : 'GATEWAY_NOTICE'
    // A notice is new until the actor has stored it, or a higher revision of it. If it is still new after the ask, the
    // actor has not taken it.
    let stored = (await actor.getSnapshot())?.context
    if (isNewNotice(notice, stored?.notices)) stored = (await actor.ask({ type, ...notice })).snapshot.context
    if (isNewNotice(notice, stored?.notices) || stored?.isErasing)
      throw new PaymentNotReady(`${notice.id} is not recorded yet: its order is being erased`)
  }

  /** Sends a message as the shop would. After a conflict the first message stays, so a repeat would not help. */
  async send(orderId: string, message: Message): Promise<void> {
    const bytes = Buffer.from(JSON.stringify({ orderId, ...message }))
    const delivery = await deliver(await this.#client(), readMessage(bytes, Date.now()))
    if (delivery.status === 503) throw new Error(delivery.error)
  }
}
