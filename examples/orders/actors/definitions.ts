/**
 * Definitions of the demo's actors without services, for clients and for reading a journal: `perdure verify DIR --actors`
 * takes this module.
 */
import { noServices } from './order-activities.js'
import { orderV2, riskProfileActor } from './order-actors.js'

export const order = orderV2(noServices)
export const riskProfile = riskProfileActor
