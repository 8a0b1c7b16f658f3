/** The definitions alone, as a module for `perdure verify`. The ticket's start has run before its edit. */
export { order, payment, support, ticketBeforeEdit } from './actors.ts'
