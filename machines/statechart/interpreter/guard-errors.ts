/** XState replaces what a guard throws with a plain error. Only the original tells whether that is a bug. */

import { type AnyMachineSnapshot, and } from 'xstate'
import { inPlaceOf } from '#actors/errors/bugs.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import { matchesEvent } from './state-tree.ts'
import type { AnyStateNode } from './types.ts'

// XState does not export its function that evaluates a guard. The `check` of `and` does the same for a list of one.
const { check } = and([]) as unknown as {
  check(snapshot: AnyMachineSnapshot, given: object, of: { readonly guards: readonly unknown[] }): unknown
}

/** Returns XState's error, marked as what the guard has thrown. Guards are pure, so that is found by calling them again. */
export function guardError(
  error: Error,
  { transitions }: AnyStateNode,
  snapshot: AnyMachineSnapshot,
  event: ActorEvent,
): Error {
  for (const [descriptor, candidates] of transitions)
    for (const { guard } of matchesEvent(descriptor, event.type) ? candidates : [])
      try {
        if (guard !== undefined) check(snapshot, { context: snapshot.context, event }, { guards: [guard] })
      } catch (thrown) {
        // XState's message ends with that of the original error, which shows whether this is the guard that failed.
        if (error.message.endsWith(`\n${Object(thrown).message}`)) return inPlaceOf(thrown, error)
      }
  return error
}
