/** The definitions as a module for `perdure verify`. */
import { actors } from './actors.js'

export default actors
