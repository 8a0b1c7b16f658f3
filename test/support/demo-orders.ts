/** The demo's order actor as a module, for CLI commands that read its journal offline. */
export { orderV1 as order } from '../../examples/orders/actors/order-actors.js'
