/** The newest definitions alone, as a module for `perdure verify`. */
export { invoice, subscription, support, trial } from './actors.ts'
