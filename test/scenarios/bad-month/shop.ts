/** Everything around the checkout: customers, the carrier's webhooks, the stock and the gateway. There is no operator. */
import { type Client, PerdureError } from '#runtime/index.ts'
import { until } from '#test/support/until.ts'
import { type Call, checkoutOf, visitor } from './checkout.ts'
import { type Caller, Fleet } from './fleet.ts'
import type { Order } from './orders.ts'
import type { Response, Setting } from './shop-child.ts'

export const checkout = checkoutOf('good', () => Promise.reject(new Error('a client runs no step')))
/** Enough to reach every shard. */
const VISITORS = [...'abcdefghijkl']

export class Shop {
  client!: Client
  isGatewayDown = false
  readonly fleet: Fleet
  readonly #future: Order[]
  readonly #placed = new Map<string, Order>()
  #lastReported: Order[] = []
  #killsAt: Call['name'] | undefined
  #restart: Promise<void> | undefined

  constructor(orders: readonly Order[], processes: readonly Setting['options'][]) {
    this.#future = [...orders]
    this.fleet = new Fleet(processes, (call, caller) => this.#serve(call, caller))
  }

  /**
   * Lets time pass. Then the webhooks that are due arrive, and new orders.
   * @param killsAt the first process to make this call is killed after the call's effect, before the response
   */
  async pass(ms: number, orderCount: number, killsAt?: Call['name']): Promise<void> {
    await this.fleet.advance(ms)
    await wakeShards(this.client)
    this.#killsAt = killsAt
    const earlier = [...this.#placed.values()]
    const added = this.#future.splice(0, orderCount)
    await Promise.all([this.#followUp(earlier), ...added.map(order => this.#place(order))])
    const busy = () => added.filter(order => !this.#hasSettled(order))
    await until(
      () => (busy().length === 0 && this.#killsAt === undefined) || undefined,
      () => JSON.stringify(busy()),
    )
    await this.#restart
  }

  /** Whether a new order has come as far as it can before more time passes. */
  #hasSettled(order: Order): boolean {
    const hasCalled = (name: Call['name']) => order.callsOf(name).length > 0
    if (!order.isDeclined && order.cancellation === undefined) return hasCalled('charge')
    return hasCalled('release') || (this.isGatewayDown && (hasCalled('charge') || hasCalled('refund')))
  }

  async #place(order: Order): Promise<void> {
    const { id, cents } = order
    order.placedAt = this.fleet.aheadMs
    this.#placed.set(id, order)
    const start = () => delivered(() => this.client.actor(checkout, id).start({ cents }, { id: `buy-${id}` }))
    await start()
    await (order.cancelsAt === 'start' ? this.#cancel(order) : start())
  }

  /** The carrier reports each shipment twice under one id, and later once more under another. */
  async #followUp(orders: readonly Order[]): Promise<void> {
    const now = this.fleet.aheadMs
    const report = ({ id }: Order, prefix: string) =>
      delivered(() =>
        this.client
          .actor(checkout, id)
          .send({ type: 'SHIPPED', tracking: ` BR-${id} ` }, { id: `${prefix}-${id}` }),
      )
    await Promise.all(orders.filter(order => order.cancelsAt === 'receive').map(order => this.#cancel(order)))
    const due = orders.filter(order => order.reportedAt > now && order.placedAt + order.shipsAfterMs <= now)
    for (const order of due) order.reportedAt = now
    await Promise.all([
      ...[...due, ...due].map(order => report(order, 'shipped')),
      ...this.#lastReported.map(order => report(order, 'again')),
    ])
    this.#lastReported = due
  }

  #cancel(order: Order): Promise<void> {
    order.cancellation ??= delivered(() => this.client.actor(checkout, order.id).cancel('by the customer'))
    return order.cancellation
  }

  async #serve(call: Call, caller: Caller): Promise<Response> {
    const order = this.#placed.get(call.order)!
    // The call takes effect after the cancellation, so a compensation that does not wait would overtake it.
    if (order.cancelsAt === call.name) await Promise.race([this.#cancel(order), caller.ended])
    order.calls.push({ ...call, at: this.fleet.aheadMs })
    const fails = this.isGatewayDown && (call.name === 'charge' || call.name === 'refund')
    if (!fails) order.apply(call)
    if (this.#killsAt === call.name) {
      this.#killsAt = undefined
      this.#restart = caller.kill()
    }
    return fails
      ? { error: 'fetch failed' }
      : { receipt: order.isDeclined ? undefined : `receipt-${order.id}` }
  }
}

export async function wakeShards(client: Client): Promise<void> {
  await Promise.all(VISITORS.map(key => delivered(() => client.actor(visitor, key).start(undefined))))
}

/** The only error that a sender may get is that the order has ended. */
async function delivered(request: () => Promise<unknown>): Promise<void> {
  try {
    await request()
  } catch (error) {
    if (!(error instanceof PerdureError && error.code === 'NotHandled')) throw error
  }
}
