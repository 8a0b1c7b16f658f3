/**
 * Finds the date that a clamped delay hides.
 *
 * Suppose an order must be paid by 12:00, and its shard was down from 11:50 to 12:10. The shard now starts the order,
 * whose delay is `Math.max(0, payBy - Date.now())`. That gives 0, and a timer that is due at 12:10 would fire before
 * the shard has read the payment of 11:55. But if the same function is called as if it were 11:54, it gives six minutes,
 * which shows the date. The timer is then treated like one with a negative delay.
 */

import { OVERDUE_WAIT } from '#actors/model/formats.ts'
import type { StepContext } from '#actors/model/logic.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import { runDeterministically } from '../../common/deterministic-window.ts'
import { isReservedType } from '../../common/schemas.ts'
import { delayToMs } from './delays.ts'
import type { AnyStateMachine, ListedAction, OpenSnapshot } from './types.ts'

/** The search goes back in doubling steps, from the first of these times to the second. */
const BACK_MS_MIN = 1_000
const BACK_MS_MAX = 2 * 365 * 86_400_000

interface Entered {
  readonly machine: AnyStateMachine
  readonly step: StepContext
  /** The state after the step. */
  readonly next: OpenSnapshot
}

/**
 * Returns a function that computes the delay of an `after` again. XState's interpreter does not tell how it has
 * computed a delay, so on that interpreter only such a delay can be found, by its name.
 * @param args what the delay's function was called with
 */
export function delayOfAfter(
  { machine, next }: Entered,
  eventType: string,
  args: ListedAction['info'],
): (() => unknown) | undefined {
  const name = next._nodes.flatMap(node => node.after).find(after => after.eventType === eventType)?.delay
  const delay: unknown = typeof name === 'string' ? machine.implementations.delays[name] : undefined
  return typeof delay === 'function' ? () => delayToMs(delay(args)) : undefined
}

/**
 * Returns the delay for a timer that the machine has set with a delay of 0. It is negative if the timer's date has
 * passed, and if a stored event may still beat it. Otherwise it is 0.
 */
export function unclampedDelay({ step, next }: Entered, recompute: (() => unknown) | undefined): number {
  if (recompute === undefined) return 0
  // If the machine takes no event here, the timer is a pause and no deadline.
  if (next._nodes.every(({ transitions }) => [...transitions.keys()].every(isReservedType))) return 0
  // `adoptsChange(OVERDUE_WAIT)` is true while the shard catches up. The entry records both answers for its replay.
  if (!step.formats?.adoptsChange(OVERDUE_WAIT) || step.formats.format < PAST_FORMAT_OF.clampedDelays)
    return 0
  const delayAt = (at: number): number => Number(runDeterministically({ at, seed: step.seed }, recompute))
  try {
    return (passedDate(delayAt, step.at) ?? step.at) - step.at
  } catch {
    // The function works only for the real time, so it has no date to show.
    return 0
  }
}

/** Returns the latest date before `now` to which the function counts down, if there is one. */
function passedDate(delayAt: (at: number) => number, now: number): number | undefined {
  for (let backMs = BACK_MS_MIN; backMs <= BACK_MS_MAX; backMs *= 2) {
    const leftMs = delayAt(now - backMs)
    if (leftMs <= 0) continue
    const date = now - backMs + leftMs
    return date < now && delayAt(date) <= 0 ? date : undefined
  }
  return undefined
}
