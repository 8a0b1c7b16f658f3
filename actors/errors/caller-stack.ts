/**
 * Gives an error the stack of the code that awaits it. Most errors of handles and clients are made in the engine, in a
 * timer or in the callback of a socket, so their own stacks have no line of the user's code.
 *
 * Browsers load this module too.
 */

import { PerdureError, SetupError } from './errors.ts'

/**
 * Returns a copy of a Perdure error with the current stack, and any other value unchanged. It makes a copy because
 * several callers may get the same error, as when a runtime stops. The stack has the awaiting functions only if this
 * is called in a `catch` on the way to them.
 * @param signal the caller's own. Its reason is never copied, since the caller may compare the two.
 */
export function withCallerStack(error: unknown, signal?: AbortSignal): unknown {
  if (!(error instanceof PerdureError || error instanceof SetupError)) return error
  if (error === signal?.reason) return error
  const { stack: _, ...fields } = Object.getOwnPropertyDescriptors(error)
  // Unlike `Object.create`, the constructor makes a native error, which `structuredClone` and test runners recognize.
  const copy: Error = Object.setPrototypeOf(new Error(error.message), Object.getPrototypeOf(error))
  Object.defineProperties(copy, fields as PropertyDescriptorMap)
  // Where a browser lacks this function, the stack from the constructor stays.
  Error.captureStackTrace?.(copy, withCallerStack)
  return copy
}

/**
 * Pass this to the `catch` of a promise that a user awaits, if the user has given no signal. An async function must
 * `await` the result instead of only returning it. Otherwise, if the promise is already rejected, this function runs
 * before the user's `await` is linked to that promise, and the stack lacks the user's code.
 */
export function throwToCaller(error: unknown): never {
  throw withCallerStack(error)
}

/** Yields the same items, and throws their error with the stack of the loop that reads them. */
export async function* yieldToCaller<Item>(
  items: AsyncIterable<Item>,
  signal?: AbortSignal,
): AsyncGenerator<Item> {
  try {
    yield* items
  } catch (error) {
    throw withCallerStack(error, signal)
  }
}
