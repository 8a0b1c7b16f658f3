/**
 * Sends orders in real time, in a way that gives the same results on any member and with any crashes. The events of one
 * customer are sent one after another, since an order is judged by the customer's earlier ones, and the next event
 * waits until the last one is fully processed. Customers are processed in parallel.
 */

import type { Client } from 'perdure'
import { order } from '../../orders/actors/definitions.ts'
import type { OrderEvent } from '../../orders/actors/order/events.ts'
import type { OrderCommand } from '../order-record.ts'
import type { OrderSource } from '../order-source.ts'

/** One customer's commands, in order of time. */
export type Lane = readonly OrderCommand[]

const settleMsMax = 180_000

export async function customerLanes(orders: OrderSource): Promise<Lane[]> {
  const customers = new Map<string, string>()
  const lanes = new Map<string, OrderCommand[]>()
  for await (const command of orders.commands()) {
    const { orderId, event } = command
    if (event.type === 'PURCHASED') customers.set(orderId, String(event.customer))
    // Only the purchase names the customer. An event that comes before its purchase goes to a lane for that order
    // alone.
    const customer = customers.get(orderId) ?? orderId
    const lane = lanes.get(customer)
    if (lane === undefined) lanes.set(customer, [command])
    else lane.push(command)
  }
  return [...lanes.values()]
}

export interface Driving {
  /** Number of customers in parallel. */
  readonly atOnce: number
  /** Called for each command when it is applied and all its activities have ended. Its lane waits for a promise. */
  settled(command: OrderCommand): Promise<void> | void
  readonly signal?: AbortSignal
}

/** @throws the error of a command or of the wait for its order; the signal's reason. */
export async function driveLanes(client: Client, lanes: readonly Lane[], driving: Driving): Promise<void> {
  const waiting = [...lanes]
  const worker = async () => {
    for (let lane = waiting.shift(); lane !== undefined; lane = waiting.shift())
      for (const command of lane) {
        driving.signal?.throwIfAborted()
        await driveOne(client, command)
        await driving.settled(command)
      }
  }
  await Promise.all(Array.from({ length: driving.atOnce }, worker))
}

async function driveOne(client: Client, { id, orderId, event }: OrderCommand): Promise<void> {
  const actor = client.actor(order, orderId)
  await actor.send(event as OrderEvent, { id })
  const isSettled = (state: { hasTag(tag: 'working' | 'review'): boolean }) =>
    !state.hasTag('working') && !state.hasTag('review')
  await actor.waitFor(isSettled, { timeoutMs: settleMsMax })
}
