/** The definitions with the bugs that they had when their entries were stored, as a module for `perdure verify`. */
import { actors, world } from './actors.ts'

world.isBeforeUpgrade = true

export default actors
