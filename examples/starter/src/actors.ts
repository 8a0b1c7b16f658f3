/** All definitions of this service. Add yours to the list. */
import { order } from './order.js'
import { stock } from './stock.js'

export const actors = [order, stock]

// For commands that load your code, such as `perdure verify --actors src/actors.ts`.
export default actors
