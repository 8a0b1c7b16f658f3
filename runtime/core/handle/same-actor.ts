/**
 * Detects that an actor was removed and another has its address. The new actor counts its entries from the beginning,
 * and may have passed a reader's position during an outage. So before a reader resumes, it checks that a state which it
 * has seen is still in the history.
 */

import { PerdureError } from '#actors/errors/errors.js'
import { processWarnings, type WarningLogger } from '#actors/options/option-names.js'

export interface SeenState {
  readonly seq: number
  readonly at: number
}

/** The last start that a reader was warned of. A reader of events checks the same state each time that it resumes. */
const warnedStarts = new WeakMap<SeenState, number>()

/**
 * Resolves with undefined instead of a lasting error, since the entry may be pruned, or the caller may be allowed to
 * read nothing but the events. An error that may pass is still thrown.
 */
export function ifReadable(state: Promise<SeenState | undefined>): Promise<SeenState | undefined> {
  return state.catch(error => (error.retryable ? Promise.reject(error) : undefined))
}

/**
 * Checks that the actor at an address is still the one whose state `seen` a reader has got.
 * @throws PerdureError `NotFound` if another actor has the address; an error of `read` that may pass
 */
export async function assertSameActor(
  actorId: string,
  seen: SeenState,
  read: (atSeq?: number) => Promise<SeenState | undefined>,
  logger: WarningLogger = processWarnings,
): Promise<void> {
  const { seq, at } = seen
  // If entry `seq` was pruned and the actor was started after the reader's state, it may be a new actor or a restart of
  // the same one, which continues the history. The two cannot be told apart, so the reader only gets a warning.
  const warnIfStartedSince = (error: PerdureError): never => {
    const message = `a reader may have missed entries of ${actorId}: it was started again, and \`keep\` has pruned the entry that shows whether it is the same actor`
    // Only the error for a pruned entry has `startedAt`. For any other error this is NaN, and nothing is logged.
    const startedAt = Number(error.details?.startedAt)
    if (startedAt > (warnedStarts.get(seen) ?? at)) {
      warnedStarts.set(seen, startedAt)
      logger.warn({ actor: actorId }, message)
    }
    throw error
  }
  if (await isReplaced(seen, atSeq => read(atSeq).catch(warnIfStartedSince)))
    throw replacedError(actorId, seq)
}

/**
 * A reader has got the state `seen` of an actor. Returns whether a new actor has replaced that actor at its address.
 * @throws a retryable error of `read`
 */
export async function isReplaced(
  { seq, at }: SeenState,
  read: (atSeq?: number) => Promise<SeenState | undefined>,
): Promise<boolean> {
  // `then` is the state after entry `seq`. If that cannot be read, for example because a new actor has not reached
  // `seq` yet, it is the present state. If that cannot be read either, the actor counts as the same.
  const then = (await ifReadable(read(seq))) ?? (await ifReadable(read()))
  // The same actor cannot have written this entry, or an earlier one, later than the reader's state.
  return then !== undefined && then.seq <= seq && then.at > at
}

export function replacedError(actorId: string, atSeq: number): PerdureError {
  return new PerdureError('NotFound', `${actorId} was removed, and another actor has its key`, {
    actorId,
    details: { atSeq },
  })
}
