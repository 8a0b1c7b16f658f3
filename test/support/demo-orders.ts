/** The demo's order actor as a module, for CLI commands that read its journal offline. */
import { noServices } from '../../examples/orders/machines/order-activities.js'
import { orderV1 } from '../../examples/orders/machines/order-actors.js'

export const order = orderV1(noServices)
