/**
 * Detects that an actor was removed and another has its address. The new actor counts its entries from the beginning,
 * and may have passed a reader's position during an outage. So before a reader resumes, it checks that a state which it
 * has seen is still in the history.
 */

import { PerdureError } from '#actors/errors/errors.ts'

export interface SeenState {
  readonly seq: number
  readonly at: number
}

/** Whether a cursor is an event's id with a position. A stream that resumes after such an id checks the actor. */
export function hasPosition(cursor: unknown): boolean {
  return typeof cursor === 'string' && cursor.includes('@')
}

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
  { seq, at }: SeenState,
  read: (atSeq?: number) => Promise<SeenState | undefined>,
): Promise<void> {
  // If entry `seq` was pruned, the error has `startedAt`, unless no actor of the type was ever deleted.
  let startedAt = at
  const noteStart = (error: PerdureError): never => {
    startedAt = Number(error.details?.startedAt ?? at)
    throw error
  }
  // `then` is the state after entry `seq`. If that cannot be read, for example because a new actor has not reached
  // `seq` yet, it is the present state. If that cannot be read either, the actor counts as the same.
  const then = (await ifReadable(read(seq).catch(noteStart))) ?? (await ifReadable(read()))
  // The same actor cannot have written this entry, or an earlier one, later than the reader's state.
  const hasLaterEntry = then !== undefined && then.seq <= seq && then.at > at
  if (hasLaterEntry || startedAt > at) throw replacedError(actorId, seq)
}

export function replacedError(actorId: string, atSeq: number): PerdureError {
  return new PerdureError('NotFound', `${actorId} was removed, and another actor has its key`, {
    actorId,
    details: { atSeq },
  })
}
