/**
 * Decides whether a failed attempt has had an answer from its service. An attempt without an answer may have taken
 * effect, as when a gateway takes the money and the connection then breaks. So its failure proves nothing.
 *
 * The decision reads only the stored error, and is therefore the same for an attempt here and on a worker. A step
 * stores it in `Task.isUnanswered`, so a further kind of error needs a new format.
 */

import type { ErrorValue } from '#actors/errors/errors.ts'
import type { Failure } from '#actors/model/command.ts'
import { FORMAT_OF } from '#actors/model/formats.ts'
import type { ActivityPolicy } from '#actors/model/logic.ts'
import type { Task } from '#actors/model/record.ts'
import { TOO_LATE } from './attempt-commands.ts'

/**
 * - `answered`: the function has thrown an error of its own, such as a decline.
 * - `unanswered`: the attempt has ended by a timeout, a crash, an abort, a broken connection or a status 5xx.
 * - `unsent`: no connection was made, so the attempt had no effect.
 */
export type Answer = 'answered' | 'unanswered' | 'unsent'

const UNSENT_CODES = new Set(['ECONNREFUSED', 'ENOTFOUND', 'EAI_AGAIN', 'UND_ERR_CONNECT_TIMEOUT'])
const UNSENT_SYSCALLS = new Set(['connect', 'getaddrinfo'])

const UNANSWERED_CODES = new Set([
  // Perdure's own errors, and the reasons with which it aborts a signal.
  'Timeout',
  'OutcomeUnknown',
  'AttemptsExhausted',
  'Stopped',
  'ActivityCanceled',
  'ActivityTimedOut',
  'ActivityInterrupted',
  // Node.js.
  'ABORT_ERR',
  'ECONNABORTED',
  'ECONNRESET',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'EPIPE',
  'ETIMEDOUT',
  'ERR_HTTP2_SESSION_ERROR',
  'ERR_HTTP2_STREAM_CANCEL',
  'ERR_HTTP2_STREAM_ERROR',
  'ERR_STREAM_PREMATURE_CLOSE',
  // `fetch` and undici.
  'UND_ERR_ABORTED',
  'UND_ERR_BODY_TIMEOUT',
  'UND_ERR_HEADERS_TIMEOUT',
  'UND_ERR_RES_CONTENT_LENGTH_MISMATCH',
  'UND_ERR_SOCKET',
  // An abort in axios.
  'ERR_CANCELED',
])

const UNANSWERED_NAMES = new Set([
  'AbortError',
  'TimeoutError',
  'HTTPParserError',
  // A timeout or an abort in cockatiel.
  'TaskCancelledError',
  'StripeConnectionError',
  // Stripe's client also throws this, without a status, for a response that it cannot read.
  'StripeAPIError',
])

export function answerOf(error: ErrorValue): Answer {
  const { name, type, code, message, syscall, status, statusCode, $metadata, cause, detail, errors } =
    Object(error)
  // A status proves that the request has arrived, even if the error quotes a connection that the service could not
  // make. The AWS SDK has the status in `$metadata`.
  if ([status, statusCode, $metadata?.httpStatusCode].some(isServerError)) return 'unanswered'
  if (UNSENT_CODES.has(code) || UNSENT_SYSCALLS.has(syscall) || message === TOO_LATE.error.message)
    return 'unsent'
  // Stripe's client repeats a request by itself, and reports only the error of its last try.
  if (type === 'StripeConnectionError' && /was retried/.test(message)) return 'unanswered'

  // An inner error knows more than its wrapper. Stripe's client has its cause in `detail`.
  const inner = [cause, detail, errors].flat().flatMap(part => (part ? answerOf(part) : []))
  if (inner.includes('unanswered')) return 'unanswered'
  if (inner.includes('unsent')) return 'unsent'

  const isUnanswered = UNANSWERED_CODES.has(code) || UNANSWERED_NAMES.has(name) || UNANSWERED_NAMES.has(type)
  return isUnanswered ? 'unanswered' : 'answered'
}

function isServerError(status: unknown): boolean {
  return typeof status === 'number' && status >= 500 && status < 600
}

/**
 * Whether a call that ends with this failure may have taken effect. Suppose that the reply to a charge is lost, and its
 * last attempt is turned away by a rate limit. That answer says nothing about the first attempt, but a decline does.
 */
export function failsUnanswered(task: Task, failure: Failure, policy: ActivityPolicy): boolean {
  const answer = answerOf(failure.error)
  if (answer === 'unanswered') return true
  // If a crash has ended the last attempt, the failure repeats the error of an earlier attempt.
  if (task.state === 'parked' && task.deaths !== undefined) return true
  const isNonRetryable = !failure.retry || isFinal(policy, failure.error)
  return task.isUnanswered === true && !(answer === 'answered' && isNonRetryable)
}

/** Whether the policy lists the error as non-retryable. */
export function isFinal(policy: ActivityPolicy, error: ErrorValue): boolean {
  return (
    policy.nonRetryable.includes(error.name) ||
    (error.code !== undefined && policy.nonRetryable.includes(error.code))
  )
}

/** Returns the task with the knowledge that one of its attempts has had no answer. */
export function withUnansweredAttempt(task: Task, format: number): Task {
  return format >= FORMAT_OF.unansweredCalls ? { ...task, isUnanswered: true } : task
}
