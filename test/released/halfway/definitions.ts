/** The definitions as a module for `perdure verify`. */
import { actors } from './actors.ts'

export default actors
