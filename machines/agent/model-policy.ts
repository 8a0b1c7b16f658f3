/** How often and how long a model call is attempted, in an agent and in `modelActivity`. */
import { getStepTimeoutMs } from 'ai'
import type { ActivitySource } from '#actors/model/logic.js'
import type { ActivityOptions } from '../invoke/activity-policy.js'
import { DEFAULT_RETRIES, isOutage, REJECTED } from './model-error.js'
import type { Settings } from './settings.js'
import { ATTEMPT_MS } from './tool-call.js'

/** A call fails after this many answers that do not fit the setting `output`. */
export const INVALID_OUTPUTS_MAX = 3

export function modelOptions({
  model,
  maxRetries,
  timeout,
  modelCallConcurrency: concurrency,
}: Settings): ActivityOptions {
  const name = typeof model === 'string' ? model : `${model.provider}/${model.modelId}`
  return {
    ...(concurrency !== undefined && { concurrency, limitKey: `model:${name}` }),
    retry: { attempts: maxRetries + 1, initialMs: 1_000, maxMs: 60_000, nonRetryable: [REJECTED] },
    attemptMs: getStepTimeoutMs(timeout) ?? ATTEMPT_MS,
  }
}

/** Adds the rules for timeouts that the options of an activity cannot express. */
export function withTimeoutRules(source: ActivitySource, { maxRetries }: Settings): ActivitySource {
  const timeoutAdvice = "if the model needs more time, raise 'timeout.stepMs'"
  // With `maxRetries: Infinity`, timeouts are still not retried without end, since they may be billed.
  const limit = Number.isFinite(maxRetries) ? {} : { timeoutRetriesMax: DEFAULT_RETRIES }
  return { ...source, policy: { ...source.policy, timeoutAdvice, ...limit } }
}

/** Whether a failure is final despite `maxRetries: Infinity`, since further attempts may be billed. */
export function isPastBilledRetries({ maxRetries }: Settings, attempt: number, thrown: unknown): boolean {
  return !Number.isFinite(maxRetries) && attempt > DEFAULT_RETRIES && !isOutage(thrown)
}
