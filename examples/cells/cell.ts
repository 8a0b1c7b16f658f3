/** A cell is an ordinary cluster with a name of its own, whose source reads the cell's stream. */
import { asks, createRuntime, defineMachine, type Runtime, type RuntimeOptions } from 'perdure'
import { streamSource } from 'perdure/nats'
import { riskProfile } from '../orders/actors/definitions.js'
import { orderMachine } from '../orders/actors/order.js'
import type { OrderServices } from '../orders/actors/order-activities.js'
import { orderOptions } from '../orders/actors/order-actors.js'
import type { OrderEvent } from '../orders/actors/order-events.js'
import type { RiskFeatures } from '../orders/actors/risk-features.js'
import { type RiskProfileEvent, riskProfileType, riskQuestion } from '../orders/actors/risk-profile.js'
import { nameOf, streamOf } from './routing.js'

/** With the default of 30 s, an outage or a backlog of the profile's shard would cancel the orders that wait for it. */
const askRiskProfile = asks<RiskProfileEvent, RiskFeatures>(riskProfileType, riskQuestion, {
  timeoutMs: '1h',
})

export const order = defineMachine({
  ...orderOptions,
  machine: orderMachine.provide({ actors: { askRiskProfile } }),
  version: '1',
  exportEvents: true,
})

export const actors = [order, riskProfile]

export interface MemberOptions {
  readonly cell: number
  readonly servers: string
  readonly path: string
  readonly limits: NonNullable<RuntimeOptions['limits']>
}

export function joinCell(
  { cell, servers, path, limits }: MemberOptions,
  services: OrderServices,
): Promise<Runtime> {
  const orders = streamSource({
    name: 'orders',
    stream: streamOf(cell),
    route(message, to) {
      const { orderId, event } = message.json<{ orderId: string; event: OrderEvent }>()
      to.actor(order, orderId).send(event)
    },
  })
  const cluster = { servers, name: nameOf(cell), shards: 4 }
  return createRuntime({ actors, services, path, limits, cluster, sources: [orders] })
}
