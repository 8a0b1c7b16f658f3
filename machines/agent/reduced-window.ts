/**
 * Keeps what a fallback removes apart from the stored window, so that a wrong guess loses nothing for good.
 *
 * An agent cannot tell a lasting refusal from an unrelated error that passes. So the full window stays stored, and the
 * form that the provider has accepted is stored beside it, as `reduced`:
 * 1. The provider refuses the full window, and accepts it without an old photo. The rest of that answer goes without.
 * 2. The next message tries the full window. If the provider refuses that in the same words, the reduced form follows.
 * 3. Once the provider accepts the full window, the reduced form is dropped.
 */
import { digest } from '#actors/codec/digest.ts'
import { defined } from '#actors/util/defined.ts'
import type { Reduced, Window } from './messages.ts'
import { isPromptTooLong, ModelCallError } from './model-error.ts'

type Exception = NonNullable<Window['exceptions']>[number]

const TOO_LONG = 'too long'

export function withoutReduced({ reduced: _, ...full }: Window): Window {
  return full
}

/**
 * Returns the reduced form, with what has happened to the full window since that form was stored.
 * @param question the number of the message that is being answered, which is never left out
 */
export function reducedWindow(full: Window, { window }: Reduced, question: number): Window {
  const refused = Object.entries(full.exceptions ?? {}).filter(([, exception]) => exception === 'refused')
  const exceptions: Record<number, Exception> = {
    ...full.exceptions,
    ...window.exceptions,
    ...Object.fromEntries(refused),
  }
  if (exceptions[question] === 'omitted') delete exceptions[question]
  const { forgottenBefore, plainBefore, omittedReplies } = window
  const refusedReplies = [...new Set([...(full.refusedReplies ?? []), ...(window.refusedReplies ?? [])])]
  return {
    ...(window.first >= full.first ? window : full),
    ...defined({ forgottenBefore, plainBefore, omittedReplies }),
    ...(refusedReplies.length > 0 && { refusedReplies }),
    exceptions,
  }
}

/** Identifies a refusal by its words. Ids and counts are left out, since they change from request to request. */
export function reasonOf(error: unknown): string {
  if (isPromptTooLong(error)) return TOO_LONG
  return digest(new ModelCallError(error).message.replace(/\S+/g, word => (/\d/.test(word) ? '' : word)))
}

/**
 * Whether a stored form is the remedy for this refusal. If several refusals have led to the form, one of them may have
 * been a passing error. The form is then sought once more, or it would lack too much for as long as the others last.
 */
export function isRemedyFor({ reasons, isConfirmed }: Reduced, error: unknown): boolean {
  const reason = reasonOf(error)
  if (reason === TOO_LONG) return reasons.includes(reason)
  return reason === reasons[0] && (reasons.length === 1 || isConfirmed === true)
}
