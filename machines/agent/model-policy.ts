/** How often and how long a model call is attempted, in an agent and in `modelActivity`. */
import { getStepTimeoutMs } from 'ai'
import type { Address } from '#actors/model/address.ts'
import type { ActivityCall, ActivitySource } from '#actors/model/logic.ts'
import type { ActivityOptions } from '../invoke/activity-policy.ts'
import { isWorkflowState, readWorkflowState } from '../workflow/stored-workflow.ts'
import { callerOf } from './call-ids.ts'
import { isOutage, REJECTED } from './model-error.ts'
import type { Settings } from './settings.ts'
import { ATTEMPT_MS } from './tool-call.ts'

/** A call fails after this many answers that do not fit the setting `output`. */
export const INVALID_OUTPUTS_MAX = 3

/**
 * Without `maxRetries`, this limits the retries of a call for which a person waits. A call that waits through an outage
 * has this limit for all its other failures, since those may be billed.
 */
const DEFAULT_RETRIES = 9

/** Fingerprints contain these options, so they must stay the same. `withModelRules` completes them. */
export function modelOptions({
  model,
  maxRetries = DEFAULT_RETRIES,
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

/** Adds the rules that the options of an activity cannot express. `Retries` then decides which attempt is the last. */
export function withModelRules(
  source: ActivitySource,
  { maxRetries = Number.POSITIVE_INFINITY }: Settings,
): ActivitySource {
  const timeoutAdvice = "if the model needs more time, raise 'timeout.stepMs'"
  const isTimeoutFinal = (attempt: number, lastHeartbeat: unknown) =>
    attempt - outagesIn(lastHeartbeat) > DEFAULT_RETRIES
  const unlimited = Number.isFinite(maxRetries) ? {} : { attempts: Number.POSITIVE_INFINITY, isTimeoutFinal }
  return { ...source, policy: { ...source.policy, timeoutAdvice, ...unlimited } }
}

/** Decides whether the failure of one attempt is final. Create it before the activity's first `await`. */
export class Retries {
  /** How many attempts have met an outage that does not count toward a limit. Heartbeats pass this number on. */
  outages: number
  readonly #attempt: number
  readonly #defaultMax: number

  constructor(call: ActivityCall) {
    this.outages = outagesIn(call.lastHeartbeat)
    this.#attempt = call.attempt
    this.#defaultMax = isForConversation(call, call.actor.id) ? DEFAULT_RETRIES : Number.POSITIVE_INFINITY
  }

  /** Counts a failure that may pass. Returns whether another attempt may follow. */
  allowAnother({ maxRetries = this.#defaultMax }: Settings, thrown: unknown): boolean {
    if (Number.isFinite(maxRetries)) return this.#attempt <= maxRetries
    if (!isOutage(thrown)) return this.#attempt - this.outages <= DEFAULT_RETRIES
    this.outages++
    return true
  }
}

function outagesIn(lastHeartbeat: unknown): number {
  return Object(lastHeartbeat).outages ?? 0
}

/** Whether this actor is a conversation, or works on a tool call of one. */
function isForConversation(call: ActivityCall, actor: Address): boolean {
  const state = call.storedState?.(actor)
  if (state !== undefined && isWorkflowState(state)) {
    const { isConversation } = Object(readWorkflowState(state).data.context)
    if (isConversation === true) return true
  }
  const caller = state && callerOf(actor)
  return caller !== undefined && isForConversation(call, caller.agent)
}
