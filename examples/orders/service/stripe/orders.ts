/** What the gateway and its events need of the running service. */
import type { Client } from 'perdure'
import type { AfterSaleMessage, Release } from '../../actors/after-sale-context.js'
import type { OrderContext } from '../../actors/order-context.js'
import { afterSale, order } from '../definitions.js'
import { deliver } from '../delivery.js'
import { readMessage } from '../intake.js'

export type Message =
  | AfterSaleMessage
  | { readonly type: 'PAYMENT_APPROVED' | 'CANCEL'; readonly reason?: string }

export class Orders {
  readonly #client: () => Promise<Client>

  /** @param client a function, since the runtime is created with the gateway */
  constructor(client: () => Promise<Client>) {
    this.#client = client
  }

  async find(orderId: string): Promise<OrderContext | undefined> {
    return (await (await this.#client()).actor(order, orderId).getSnapshot())?.context
  }

  /** The release of this payment, if it has begun. */
  async findRelease(orderId: string, reference: string): Promise<Release | undefined> {
    const snapshot = await (await this.#client()).actor(afterSale, orderId).getSnapshot()
    return snapshot?.context.releases?.find(one => one.reference === reference)
  }

  /** Sends a message as the shop would. After a conflict the first message stays, so a repeat would not help. */
  async send(orderId: string, message: Message): Promise<void> {
    const bytes = Buffer.from(JSON.stringify({ orderId, ...message }))
    const delivery = await deliver(await this.#client(), readMessage(bytes, Date.now()))
    if (delivery.status === 503) throw new Error(delivery.error)
  }
}
