/** The deployed definitions alone, as a module for `perdure verify`. */
export { meter, support, ticket } from './actors.ts'
