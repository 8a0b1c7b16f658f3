/** The current definitions, for clients and for reading a journal: `perdure verify DIR --actors` takes this module. */
export { orderV2 as order, riskProfileActor as riskProfile } from './order-actors.js'
