/** How the activities of all actors treat their errors. */

/**
 * Makes every error retryable, by throwing a plain error with only its message and `retryAfterMs`. A call that its
 * provider refuses then stays open, and the console lists it under Problems.
 */
export async function alwaysRetry<Result>(call: () => Promise<Result>): Promise<Result> {
  try {
    return await call()
  } catch (error) {
    // The original error is not attached as `cause`, since a non-retryable cause would end the retries.
    const { retryAfterMs } = Object(error)
    const again = new Error(error instanceof Error ? error.message : String(error))
    throw Object.assign(again, retryAfterMs !== undefined && { retryAfterMs })
  }
}

/** For calls that only read. They are safe to repeat and to stop, so they never need an operator. */
export const readOnly = { retry: { pauseAfterMs: Infinity }, inDoubt: 'ignore' } as const

/** For calls that only read another actor. */
export const quickRetries = {
  ...readOnly,
  retry: { ...readOnly.retry, initialMs: 100, maxMs: '10s' },
} as const

export const messageOf = (error: unknown): string => String(Object(error).message ?? error)
