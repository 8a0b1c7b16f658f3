/** The error for a message of the shop that the service refuses. Its text says what is wrong. */

export class BadMessage extends Error {
  override name = 'BadMessage'
}
