/**
 * The next actor at an address counts its entries from the beginning, and may have passed a reader's position during an outage. So a
 * reader checks, before it resumes, that a state that it has seen is still in the history.
 */

import { PerdureError } from '../../actors/errors/errors.js'

export interface SeenState {
  readonly seq: number
  readonly at: number
}

/** A lasting error gives undefined: the entry may be pruned, or the caller may have access to nothing but the events. */
export function ifReadable(state: Promise<SeenState | undefined>): Promise<SeenState | undefined> {
  return state.catch(error => (error.retryable ? Promise.reject(error) : undefined))
}

/** @throws PerdureError `NotFound` if another actor has the address; an error of `read` that may pass */
export async function assertSameActor(
  actorId: string,
  { seq, at }: SeenState,
  read: (atSeq?: number) => Promise<SeenState | undefined>,
): Promise<void> {
  // The next actor may not have reached that entry yet.
  const then = (await ifReadable(read(seq))) ?? (await ifReadable(read()))
  if (then !== undefined && then.seq <= seq && then.at > at)
    throw new PerdureError('NotFound', `${actorId} was removed, and another actor has its key`, {
      actorId,
      details: { atSeq: seq },
    })
}
