/**
 * Prepares the state with which a consumer group continues after a reset, or with which its fork begins.
 *
 * Suppose an operator resets a group to entry 5 while its consumers are running. They have dropped the events that the
 * group has read since then. So the state gets a new `restore`, on which consumers end their work, and read the log
 * again from the group's offsets. The state is stored in the reset's command, so a replay gets the same one.
 */
import { PerdureError } from '#actors/errors/errors.ts'
import type { ActorLogic } from '#actors/model/logic.ts'
import type { RestoreRequest } from '#actors/model/revision.ts'
import { defined } from '#actors/util/defined.ts'
import type { GroupState, PendingEvent } from './group-state.ts'

/** @throws PerdureError `NotHandled` if the group's position at that entry means nothing today */
export async function rewoundState(logic: ActorLogic, request: RestoreRequest): Promise<Uint8Array> {
  const stored = logic.decode(request.state)
  const earlier = logic.snapshot(stored).context as GroupState
  const present = logic.snapshot(logic.decode(request.presentState)).context as GroupState
  if (earlier.source === undefined || earlier.generation !== present.generation)
    throw refusal(request, 'the group was created after that entry, or did not exist then')
  if (!readsSameLogs(earlier, present) || (await hasMovedOffsets(request)))
    throw refusal(request, 'the events were restored or moved since, which has changed their positions')
  const { claims: _, ...unclaimed } = earlier
  // A dead letter belongs to the original group, so a fork does not get its retry.
  const pending = request.operation === 'reset' ? withRetriedLetters(earlier, present) : earlier.pending
  const context: GroupState = {
    ...unclaimed,
    // The running consumers list the present event types.
    ...defined({ source: present.source, addedUntil: present.addedUntil }),
    restore: request.id,
    pending: pending.map(({ lease: _, ...event }) => event),
    leases: [],
    lastLease: Math.max(earlier.lastLease, present.lastLease),
  }
  return logic.encode({ ...(stored as object), context })
}

/**
 * Returns the earlier pending events, with the retried dead letters that are waiting now. Those letters are gone, and
 * their events may lie before the earlier offsets. A retry may also have the only copy of an earlier pending event.
 */
function withRetriedLetters(earlier: GroupState, present: GroupState): PendingEvent[] {
  const retries = new Map(
    present.pending.filter(({ retried }) => retried !== undefined).map(event => [event.offset, event]),
  )
  const pending = earlier.pending.map(event => {
    const retry = retries.get(event.offset)
    retries.delete(event.offset)
    return retry?.retried?.copy === undefined ? event : retry
  })
  return [...pending, ...retries.values()]
}

function readsSameLogs(earlier: GroupState, present: GroupState): boolean {
  // A removed group reads no log.
  if (present.source === undefined) return true
  return earlier.incarnation === present.incarnation && earlier.shards?.length === present.shards?.length
}

/** Whether a restore has given the group offsets in another log. A `Move` of no generation leaves them as they are. */
async function hasMovedOffsets({ laterEntries }: RestoreRequest): Promise<boolean> {
  for await (const { command } of laterEntries())
    if (command.kind === 'message' && 'moved' in command.event && Number(command.event.generation) > 0)
      return true
  return false
}

function refusal({ address: actorId, seq }: RestoreRequest, why: string): PerdureError {
  return new PerdureError(
    'NotHandled',
    `${actorId}: cannot go back to entry ${seq}: ${why}. Choose a later entry, or read the events again with a new ` +
      "group whose option 'from' is a date",
    { actorId },
  )
}
