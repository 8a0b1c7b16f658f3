/** The definitions alone, as a module for `perdure verify`. */
export { order, parcel } from './actors.ts'
