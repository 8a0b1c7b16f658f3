/**
 * Answers a call that an actor has sent to a workflow a second time, when the workflow's state no longer has the first
 * reply. The reply is found by replaying the workflow's history.
 *
 * If `keep` has pruned the part of the history that has the reply, a repeated call fails. Even then, its event is not
 * applied a second time.
 */

import { NoReplyError } from '#actors/errors/errors.ts'
import type { Outcome } from '#actors/model/command.ts'
import type { CallOutcome } from '../step/calls/call-outcome.ts'
import { type ActorCall, outcomeIn, resultOfCall } from '../step/calls/callers.ts'
import { entriesOf, replayerTowards } from '../step/history/history.ts'
import type { OpenCommit } from './open-commit.ts'

/** How many entries after a call are searched for its reply. The search blocks the loop. */
const ENTRIES_MAX = 10_000

/**
 * Returns the outcome of a call that the workflow has applied before, or an error if that outcome cannot be found.
 * @param seq the entry that applied the call
 */
export function earlierResult(open: OpenCommit, call: ActorCall, seq: number): Outcome {
  const { target, commandId } = call
  const lost = (cause?: unknown) => {
    const why = 'it was applied before, but its outcome is no longer kept'
    const status = open.tryActor(target)?.record.status
    return { error: new NoReplyError(target, commandId, why, { status, outcome: 'unknown' }, cause) }
  }
  try {
    return resultOfCall(outcomeInHistory(open, call, seq) ?? lost())
  } catch (error) {
    // The code of an earlier version may be gone.
    return resultOfCall(lost(error))
  }
}

function outcomeInHistory(open: OpenCommit, call: ActorCall, seq: number): CallOutcome | undefined {
  const { journal, bindings, limits } = open.options
  const { target, commandId } = call
  if (journal === undefined) return undefined
  // `replayer` begins at a stored state before the call, and replays the entries from there. Its `take` returns false
  // if the entries that it needs were pruned.
  const replayer = replayerTowards(target, seq - 1, { journal, bindings, limits })
  let failure: CallOutcome | undefined
  for (const entry of entriesOf(journal, target, replayer.seq, limits, seq + ENTRIES_MAX)) {
    if (!replayer.take(entry) || replayer.instance === undefined) return undefined
    const outcome = entry.seq < seq ? undefined : outcomeIn(replayer.instance, commandId)
    // An error with the status 'error' says that the workflow failed before it replied. A retry may have resumed the
    // workflow later, so the search goes on, and that failure is returned only if no other outcome follows.
    if (outcome !== undefined && 'error' in outcome && outcome.error.details?.status === 'error')
      failure = outcome
    else if (outcome !== undefined) return outcome
  }
  return failure
}
