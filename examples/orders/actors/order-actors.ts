/**
 * The definitions for a runtime. An actor is created by the first event that is sent to it.
 *
 * An order keeps the version with which it started. `orderV2` has a new fraud model and lists `orderV1` under `previous`,
 * so open orders still use the earlier model.
 *
 * The demo's audit expects every event of its input in a history, also one for an order that has ended. `defineMachine` refuses such an
 * event, so these definitions have the deprecated name.
 */
import { defineActor } from 'perdure'
import { fraudAgent2 } from './fraud-agent.js'
import { orderMachine } from './order.js'
import { type OrderServices, orderActivities } from './order-activities.js'
import { orderSchemas } from './order-schemas.js'
import { riskProfileStore, riskProfileType, riskQuestion } from './risk-profile.js'

const common = {
  create: (key: string) => ({ orderId: key }),
  cancelEvent: (reason: string) => ({ type: 'CANCEL' as const, reason }),
  schemas: { events: orderSchemas },
}

/** Orders, by order id, using the given services. */
export function orderV1(services: OrderServices, { exportEvents = true } = {}) {
  return defineActor({
    machine: orderMachine.provide({ actors: orderActivities(services) }),
    version: '1',
    exportEvents,
    ...common,
  })
}

/** Orders with the second fraud model. */
export function orderV2(services: OrderServices) {
  return defineActor({
    machine: orderMachine.provide({ actors: { ...orderActivities(services), fraudAgent: fraudAgent2 } }),
    version: '2',
    previous: [orderV1(services)],
    ...common,
  })
}

/** Risk profiles, by customer. */
export const riskProfileActor = defineActor({
  store: riskProfileStore,
  type: riskProfileType,
  create: () => undefined,
  version: '1',
  selectors: { [riskQuestion]: snapshot => snapshot.context.features },
})
