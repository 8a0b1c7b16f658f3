/** All definitions of this service. Add yours to the list. */
import { order } from './order.ts'
import { stock } from './stock.ts'

export const actors = [order, stock]

// For commands that load your code, such as `perdure verify --actors src/actors.ts`.
export default actors
