/** The definitions alone, as a module for `perdure verify`. */
export { booking, claim, payout, renamedTicket } from './actors.ts'
