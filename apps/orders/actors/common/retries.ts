/** How the activities of all actors treat their errors. */
import { NonRetryableError } from 'perdure'

/**
 * Makes every error retryable. A call that its provider refuses then stays open, and the console lists it under
 * Problems.
 */
export async function alwaysRetry<Result>(call: () => Promise<Result>): Promise<Result> {
  try {
    return await call()
  } catch (error) {
    // The cause tells Perdure whether the provider has answered. But a non-retryable cause would end the retries.
    const { retryAfterMs } = Object(error)
    const message = error instanceof Error ? error.message : String(error)
    const again = new Error(message, isNonRetryable(error) ? {} : { cause: error })
    throw Object.assign(again, retryAfterMs !== undefined && { retryAfterMs })
  }
}

function isNonRetryable(error: unknown): boolean {
  const causes = new Set([error])
  for (const cause of causes) causes.add(Object(cause).cause)
  return causes.values().some(cause => cause instanceof NonRetryableError)
}

/** For calls that only read another actor. */
export const quickRetries = { harmless: true, retry: { initialMs: 100, maxMs: '10s' } } as const

export const messageOf = (error: unknown): string => String(Object(error).message ?? error)
