/**
 * A change may be deployed without `patched`, which is added only later. Runs that have passed the change meanwhile have its steps, but
 * no record of the patch. For them it is a **late patch**: a replay finds that they fit only if it is true, and their next step records that.
 *
 * Invariant: a run that fits without late patches gets none.
 */
import { stepFormat } from '#actors/model/formats.ts'
import type { StepContext } from '#actors/model/logic.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import type { Body } from './body.ts'
import type { Recorded } from './recorded-steps.ts'
import type { Recorder } from './recorder.ts'
import { WorkflowMistake } from './steps.ts'

/** Precedes the name of a late patch in the row and the entry that record it. */
const LATE = '\0late '
/** Enough for all combinations of five patches. */
const REPLAYS_MAX = 32
const FITTED = "a run has passed a change before it had 'patched', so that patch counts as true for it"

/** The code asks for other steps or inputs than those recorded. */
export class Mismatch extends WorkflowMistake {}

/** Decides whether a patch that the run has not recorded counts as true in a replay. */
export type IsLate = (change: string) => boolean

/**
 * Replays a run with more and more late patches, until the body is exactly as recorded. If no choice of patches gives
 * an exact body, this returns the body of the first replay that did not throw.
 * @throws the error of the first replay, if all replays throw
 */
export function withLatePatches(replay: (isLate: IsLate) => Body, isExact: (body: Body) => boolean): Body {
  // A choice is a list of patches that count as true. The first choice is empty. Each replay notes in `refused` which
  // other unrecorded patches the code has asked for, and each of those gives a further choice for this same loop. For
  // example, [] leads to [b] and [a], and [b] leads to [b, a].
  const choices: (readonly string[])[] = [[]]
  let inexact: Body | undefined
  let mismatch: unknown
  for (const late of choices) {
    const refused: string[] = []
    try {
      const body = replay(change => {
        if (!late.includes(change)) refused.push(change)
        return late.includes(change)
      })
      // If the code has asked for no unrecorded patch, there is nothing else to try.
      if (late.length + refused.length === 0 || isExact(body)) return body
      inexact ??= body
    } catch (error) {
      // Without late patches, the code takes its old paths. If it throws there for a reason other than a mismatch, that
      // is a bug, and no reason to try the new paths.
      if (late.length === 0 && !(error instanceof Mismatch)) throw error
      mismatch ??= error
    }
    // The patch that the code has asked for last is nearest to the difference, so it is tried first.
    for (const change of refused.reverse()) {
      const more = [...late, change]
      const isSame = (other: readonly string[]): boolean =>
        other.length === more.length && more.every(one => other.includes(one))
      if (choices.length < REPLAYS_MAX && !choices.some(isSame)) choices.push(more)
    }
  }
  if (inexact === undefined) throw mismatch
  return inexact
}

/**
 * Adds the body's late patches to the present entry. When a history is replayed, each patch is added only in the entry
 * that originally recorded it, so that the replay gives the same rows.
 */
export function recordLatePatches(recorder: Recorder, context: StepContext): void {
  const patches = recorder.latePatches
  recorder.log({ level: 'warn', fields: { patches }, message: FITTED, isOnce: true })
  if (stepFormat(context) < PAST_FORMAT_OF.latePatches) return
  const due = patches.filter(change => context.formats?.adoptsChange(LATE + change) ?? true)
  // Each patch is recorded twice: under its own name, which makes it true from now on, and with the prefix `LATE`.
  recorder.patches = [...recorder.patches, ...due.flatMap(change => [change, LATE + change])]
  recorder.latePatches = patches.filter(change => !due.includes(change))
}

export function recordedLatePatches(rows: readonly Recorded[]): string[] {
  const marked = rows.flatMap(({ patches }) => patches.filter(change => change.startsWith(LATE)))
  return marked.map(change => change.slice(LATE.length))
}
