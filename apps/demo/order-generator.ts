/**
 * Generates orders from a seed, as the records of a shop, in order of time. Customers return, some in bursts that look
 * like fraud. Memory is limited: only open orders (a few weeks) and the latest customers are kept.
 */

import type { OrderRecord } from '../orders/input/records.ts'
import { EventHeap } from './event-heap.ts'
import { planOrder } from './order-plan.ts'
import { Random } from './random.ts'

const minuteMs = 60_000

const firstAt = Date.UTC(2024, 0, 1)
/** Time between new orders: 240 a day, so that some five thousand are open at any time. */
const paceMs = 6 * minuteMs
const returningShare = 0.15
const customersRemembered = 5_000
const burstShare = 0.003

interface Happening {
  readonly at: number
  readonly record: OrderRecord
}

/** The records of `orders` orders. `onPlanned` gets the number of each order's records, before the first of them. */
export function* generateOrders(
  orders: number,
  seed: number,
  onPlanned?: (records: number) => void,
): Generator<OrderRecord> {
  const random = new Random(seed)
  const customers = new Customers(random)
  const coming = new EventHeap<Happening>()
  // Plans an order and schedules its records. `amount` is its median value, which is far higher in a burst than in an
  // ordinary order. `nth` makes its id unique.
  const place = (purchasedAt: number, customer: string, amount: number, nth: number) => {
    const orderId = `${random.hex(24)}${nth.toString(16).padStart(8, '0')}`
    const plan = planOrder({ orderId, customer, purchasedAt, amount }, random)
    for (const happening of plan) coming.push(happening)
    onPlanned?.(plan.length)
  }
  let now = firstAt
  let placed = 0
  while (placed < orders) {
    now += random.exponential(paceMs)
    while (coming.nextAt <= now) yield coming.pop()!.record
    if (random.chance(burstShare)) {
      // A new customer, with all orders within half an hour.
      const thief = customers.create()
      for (let left = random.between(5, 12); left > 0 && placed < orders; left--)
        place(now + random.fraction() * 30 * minuteMs, thief, 700, placed++)
    } else place(now, customers.next(), 80, placed++)
  }
  while (coming.size > 0) yield coming.pop()!.record
}

class Customers {
  readonly #random: Random
  readonly #latest: string[] = []
  #remembered = 0

  constructor(random: Random) {
    this.#random = random
  }

  /** Usually a new customer. */
  next(): string {
    if (this.#latest.length > 0 && this.#random.chance(returningShare))
      return this.#latest[this.#random.between(0, this.#latest.length - 1)]!
    const customer = this.create()
    this.#latest[this.#remembered++ % customersRemembered] = customer
    return customer
  }

  create(): string {
    return this.#random.hex(32)
  }
}
