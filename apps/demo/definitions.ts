/**
 * The demo's definitions. Its gateway may fail every other request, so the order retries sooner than it would in a
 * shop.
 */
import { defineMachine } from 'perdure'
import { currentAfterSale, currentOrder } from '../orders/actors/definitions.ts'
import { orderActivities } from '../orders/actors/order/activities.ts'

export { riskProfile } from '../orders/actors/definitions.ts'

const actors = orderActivities({ initialMs: 50, maxMs: '2s' }, { initialMs: 50, maxMs: '30s' })

export const order = defineMachine({ ...currentOrder, machine: currentOrder.machine.provide({ actors }) })

/**
 * An after-sale actor with an open case asks its order again and again, to keep it from being deleted. The demo deletes
 * no orders, and it would wait for that timer forever at its end.
 */
const machine = currentAfterSale.machine.provide({ guards: { keepsOrder: () => false } })

export const afterSale = defineMachine({ ...currentAfterSale, machine })
