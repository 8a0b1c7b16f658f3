/** The deployed definitions alone, as a module for `perdure verify`. */
export { order, payment, support, ticket } from './actors.js'
