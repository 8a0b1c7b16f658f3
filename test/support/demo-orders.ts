/** The demo's order actor as a module, for CLI commands that read its journal offline. */
import { noServices } from '../../examples/orders/actors/order-activities.js'
import { orderV1 } from '../../examples/orders/actors/order-actors.js'

export const order = orderV1(noServices)
