/**
 * An operator decides on what a page or a command has shown, and that may be minutes old. So the request carries
 * **`seen`**, a short text that names the state which was shown, and is refused if that state has changed
 * (runtime/core/engine/commit/stale-decisions.ts). Views of calls and of a problem's members have their own `seen`.
 */

import { PerdureError } from '../errors/errors.ts'

/** Names an actor's state. The time tells it from the same entry of another actor that has got its key. */
export function seenOf({ seq, at }: { readonly seq: number; readonly at: number }): string {
  return `${seq}@${at}`
}

/** The refusal of a decision on a state that has changed. */
export class ChangedError extends PerdureError {
  /** @param what the call that has changed, if the decision was not about the whole actor */
  constructor(actorId: string, what?: string) {
    const subject = what === undefined ? actorId : `${actorId}: ${what}`
    super('NotHandled', `${subject} has changed since you read it, and is left as it is: read it again`, {
      actorId,
      details: { hasChanged: true },
    })
  }
}
