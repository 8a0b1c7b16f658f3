/**
 * The next actor at an address counts its entries from the beginning, and may have passed a reader's position during an outage. So a
 * reader checks, before it resumes, that a state that it has seen is still in the history.
 */

import { PerdureError } from '../../actors/errors/errors.js'

export interface SeenState {
  readonly seq: number
  readonly at: number
}

/** @throws PerdureError `NotFound` if another actor has the address; an error of `read` that may pass */
export async function assertSameActor(
  actorId: string,
  { seq, at }: SeenState,
  read: (atSeq: number) => Promise<SeenState | undefined>,
): Promise<void> {
  // The entry may be pruned. Other lasting errors are those of the stream too.
  const then = await read(seq).catch(error => (error.retryable ? Promise.reject(error) : undefined))
  if (then?.seq === seq && then.at > at)
    throw new PerdureError('NotFound', `${actorId} was removed, and another actor has its key`, {
      actorId,
      details: { atSeq: seq },
    })
}
