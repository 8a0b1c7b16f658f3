/** The error by which user code says that another attempt would not help. */

/** A process may have loaded several copies of Perdure, and other libraries have classes of the same name. */
export const NON_RETRYABLE: unique symbol = Symbol.for('perdure.nonRetryable')

/**
 * Throw it, or a subclass, from a step, an activity or a consumer's handler to fail without further attempts.
 * @example
 * if (response.status === 402) throw new NonRetryableError('the card was declined')
 */
export class NonRetryableError extends Error {}

Object.defineProperty(NonRetryableError, 'name', { value: 'NonRetryableError' })
Object.defineProperty(NonRetryableError.prototype, NON_RETRYABLE, { value: true })
