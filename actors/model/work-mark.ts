/**
 * A machine begins the `invoke` and `after` of a state when it enters that state, and a workflow sets the timeout of a
 * `receive` when it reaches that step. An edit may add such work where an actor is waiting already, and an actor that
 * is imported from a snapshot of XState has not begun its invokes either. The actor's record notes that with a mark.
 */

import type { ErrorValue } from '../errors/errors.ts'
import { WORK_NOT_BEGUN } from './problem.ts'

/** Work that did not begin when its actor began to wait (runtime/core/engine/step/code-changes/added-work.ts). */
export interface WorkMark {
  /** A `timeout` belongs to a workflow's `receive`, and the other two kinds to a machine's state. */
  readonly kind: 'invoke' | 'after' | 'timeout'
  readonly id: string
  /** The path of its state, as JSON. A timeout has the empty path. */
  readonly state: string
  /** The name by which the work is recognized if an edit moves it to another state. A timeout has its event types. */
  readonly name: string
  /**
   * - `unbegun`: the work has never started. Only such work may be begun.
   * - `removed`: the work had already ended when an edit removed it.
   * - `unclear`: it may be removed work that a later edit has brought back.
   * - `begun`: a deploy has set the timer of this `after`, so a deploy without the `after` may cancel that timer.
   * - `dismissed`: an operator has decided that the actor goes on without the work.
   */
  readonly status: 'unbegun' | 'removed' | 'unclear' | 'begun' | 'dismissed'
  /** Since when the work is listed as a problem. Only missed work has this, and only from format 13. */
  readonly listedAt?: number
}

/** A timer that a deploy sets for an actor that is waiting already. */
export interface AddedTimer {
  readonly mark: WorkMark
  readonly delayMs: number
}

/** Whether the work waits for an operator to begin or dismiss it. */
export function isMissed({ status }: WorkMark): boolean {
  return status === 'unbegun' || status === 'unclear'
}

export function isListed({ listedAt }: WorkMark): boolean {
  return listedAt !== undefined
}

export function stateName(path: string): string {
  return path === '[]' ? 'the machine' : `the state '${JSON.parse(path).join('.')}'`
}

export function workName({ kind, state, name }: WorkMark): string {
  return kind === 'timeout' ? `the timeout of a 'receive' of ${name}` : `an '${kind}' of ${stateName(state)}`
}

/** Returns a sentence for each piece of missed work, which says why it has not begun and what an operator can do. */
export function markNotes(marks: readonly WorkMark[] = []): string[] {
  const notes = marks
    .filter(isMissed)
    .map(mark =>
      mark.status === 'unbegun'
        ? `${workName(mark)} has not begun: use 'upgrade' with 'begin' or 'dismiss'`
        : `${workName(mark)} cannot be told from one that has run, so it begins only when the state is entered again: ` +
          "accept that by 'upgrade' with 'dismiss'",
    )
  return [...new Set(notes)]
}

/** The error under which an actor with these marks is listed among the problems. */
export function unbegunWorkError(marks: readonly WorkMark[] = []): ErrorValue {
  return { name: WORK_NOT_BEGUN, message: markNotes(marks).join('; ') }
}
