/**
 * Handles a pending `receive` whose timeout was added or removed by an edit of the code. A replay sets no timer,
 * cancels none, and delivers no event. So the timers of a waiting run can differ from what its edited code asks for.
 */
import { decideEdition, FORMAT_OF, tryRecordFormat } from '#actors/model/formats.js'
import type { StepContext } from '#actors/model/logic.js'
import type { Body } from './body.js'

/**
 * Returns true, and logs a warning, if a timer fires for a `receive` that no longer has a timeout. That timer must not
 * end the `receive`: the edited code no longer checks the result, and would go on as if the event had come.
 */
export function dropsTimer({ waits, recorder }: Body, id: string, context: StepContext): boolean {
  const wait = waits.pending.get(id)
  // Only a `receive` has `types`, and its `timer` is set if the present code gives it a timeout.
  if (wait?.types === undefined || wait.timer !== undefined) return false
  // In edition 1 and before format 8, the old timer still ends the `receive`.
  if (decideEdition(context) === 1 || !tryRecordFormat(context, FORMAT_OF.removedTimeouts)) return false
  const message = `${removedTimeout(wait.types)}: that time has come, and it goes on waiting`
  recorder.log({ level: 'warn', fields: {}, message, isOnce: true })
  return true
}

/**
 * Returns a warning for each pending `receive` that has gained or lost a timeout.
 * @param timerIds the ids of the timers that are set for the run
 */
export function editedTimeouts({ waits }: Body, timerIds: ReadonlySet<string>): string[] {
  const notes = waits.pending.all.flatMap(({ id, types, timer }) => {
    if (types === undefined) return []
    if (timerIds.has(id)) return timer === undefined ? [removedTimeout(types)] : []
    // The run has no timer for this `receive`. That is right if the code gives no timeout, or if the timer has no
    // effect yet because it is queued behind the actor's limit on timers.
    return timer?.effect === undefined
      ? []
      : [`${receiveOf(types)} has no timer for its new timeout, so it waits until its event comes`]
  })
  return [...new Set(notes)]
}

export const UNDELIVERED_EVENT =
  "an edited 'receive' takes an event that is in the mailbox already, but gets it only at the run's next step"

function removedTimeout(types: readonly string[]): string {
  return `${receiveOf(types)} began with a timeout that the code no longer has`
}

function receiveOf(types: readonly string[]): string {
  return `a 'receive' of ${types.join(', ')}`
}
