/** The demo's definitions. Its gateway may fail every other request, so the order retries sooner than it would in a shop. */
import { defineMachine } from 'perdure'
import { currentOrder } from '../actors/definitions.js'
import { orderActivities } from '../actors/order-activities.js'

export { riskProfile } from '../actors/definitions.js'

const actors = orderActivities({ initialMs: 50, maxMs: '2s' }, { initialMs: 50, maxMs: '30s' })

export const order = defineMachine({ ...currentOrder, machine: currentOrder.machine.provide({ actors }) })
