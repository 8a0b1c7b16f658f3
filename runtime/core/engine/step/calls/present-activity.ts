/** Finds the activity of a pending call as the present code defines it. */

import type { ActivitySource } from '#actors/model/logic.ts'
import type { Invocation } from '#actors/model/record.ts'
import type { ActorInstance } from '../actor-instance.ts'
import { activityOf } from './policies.ts'

/**
 * Like `activityOf`, with all options that the present code gives. The record has only some options of an inline step,
 * so this may replay the actor's run. If that fails, it returns what the record has.
 */
export function presentActivityOf(
  { binding: { logic }, state, record }: ActorInstance,
  invocation: Invocation,
): ActivitySource | undefined {
  // The code of a quarantined actor may end the process. That of a suspended actor has only thrown.
  if (record.quarantine !== undefined && record.quarantine.suspension === undefined)
    return activityOf(logic, invocation)
  // An invocation that repeats an earlier call has that call's id in `repeats`, and the run knows only that id.
  const { id, repeats = id, src, inline } = invocation
  try {
    return (
      (inline && logic.inlineStep?.(state, record.address, { id: repeats, src })) ??
      activityOf(logic, invocation)
    )
  } catch {
    // Code that does not fit the run is reported when the step is to begin.
    return activityOf(logic, invocation)
  }
}
