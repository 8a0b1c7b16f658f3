/**
 * Handles a pending `receive` whose timeout was added or removed by an edit of the code. A replay sets no timer,
 * cancels none, and delivers no event. So the timers of a waiting run can differ from what its edited code asks for.
 */
import { decideEdition, stepFormat } from '#actors/model/formats.ts'
import type { MissingTimeout, StepContext } from '#actors/model/logic.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import type { Body } from './body.ts'

/**
 * Returns true, and logs a warning, if a timer fires for a `receive` that no longer has a timeout. That timer must not
 * end the `receive`: the edited code no longer checks the result, and would go on as if the event had come.
 */
export function dropsTimer({ waits, recorder }: Body, id: string, context: StepContext): boolean {
  const wait = waits.pending.get(id)
  // Only a `receive` has `types`, and its `timer` is set if the present code gives it a timeout.
  if (wait?.types === undefined || wait.timer !== undefined || wait.isPoll) return false
  // In edition 1 and before format 8, the old timer still ends the `receive`.
  if (decideEdition(context) === 1 || stepFormat(context) < PAST_FORMAT_OF.removedTimeouts) return false
  const message = `${removedTimeout(wait.types)}: that time has come, and it goes on waiting`
  recorder.log({ level: 'warn', fields: {}, message, isOnce: true })
  return true
}

/**
 * Returns a warning for each pending `receive` that has lost its timeout.
 * @param timerIds the ids of the timers that are set for the run
 */
export function removedTimeouts({ waits }: Body, timerIds: ReadonlySet<string>): string[] {
  const notes = waits.pending.all.flatMap(wait => {
    const { id, types, timer } = wait
    const hasTimeout = timer !== undefined || wait.isPoll
    return types !== undefined && !hasTimeout && timerIds.has(id) ? removedTimeout(types) : []
  })
  return [...new Set(notes)]
}

/**
 * Returns each pending `receive` that has gained a timeout.
 * @param isResuming whether the run's last step has left work to the next one
 */
export function addedTimeouts(
  { waits }: Body,
  timerIds: ReadonlySet<string>,
  isResuming: boolean,
): MissingTimeout[] {
  return waits.pending.all.flatMap(wait => {
    const { id, types, timer, isDated } = wait
    if (types === undefined || timerIds.has(id)) return []
    // A step ends all its polls before it stops. So the edit has added a date that had passed when the `receive` began.
    if (wait.isPoll) return isResuming ? [] : { id, types, delayMs: undefined, dueAt: 0 }
    // A timer without an effect is not missing, but queued behind the actor's limit on timers.
    if (timer?.effect === undefined || !Number.isFinite(timer.delayMs)) return []
    return { id, types, delayMs: isDated ? undefined : timer.delayMs, dueAt: timer.dueAt }
  })
}

export const UNDELIVERED_EVENT =
  "an edited 'receive' takes an event that is in the mailbox already, but gets it only at the run's next step"

function removedTimeout(types: readonly string[]): string {
  return `a 'receive' of ${types.join(', ')} began with a timeout that the code no longer has`
}
