/**
 * An activity can succeed with a result that cannot be stored. The code of its workflow or machine then gets a guard in
 * place of the result: an object that throws when it is used. Code that ignores the result goes on as usual.
 */
import { freezeDeep } from '#actors/codec/codec.ts'
import type { Source } from '#actors/model/logic.ts'
import { mapUnstored, type UnstoredResult } from '#actors/model/unstored-result.ts'
import { isInWindow } from '../common/deterministic-window.ts'
import { WorkflowMistake } from './steps.ts'

export class ResultGuards {
  #mistake: WorkflowMistake | undefined
  readonly #isWorkflow: boolean

  constructor(isWorkflow: boolean) {
    this.#isWorkflow = isWorkflow
  }

  /** Returns the output of an invocation of `source`, with a guard wherever a marker stands for an unstored result. */
  guarded(output: unknown, source: Source | undefined): unknown {
    return mapResults(output, source, result => this.#guard(result, source))
  }

  /** @throws WorkflowMistake if a step has used a guard, even if its code has caught the error */
  assertUnused(): void {
    if (this.#mistake !== undefined) throw this.#mistake
  }

  #guard(result: UnstoredResult, source: Source | undefined): object {
    // Every trap throws. With `isKept`, the mistake is also remembered for `assertUnused`, but only if the code of a
    // step has used the guard, as opposed to code outside the deterministic window, such as an activity.
    const refuse = (isKept: boolean) => (): never => {
      const mistake = mistakeOf(result, source)
      if (isKept && isInWindow()) this.#mistake ??= mistake
      throw mistake
    }
    const traps: ProxyHandler<object> = {}
    // Frozen before it has traps, so that freezing an event does not look into it.
    const guard = freezeDeep(new Proxy({}, traps))
    traps.get = traps.set = traps.has = traps.ownKeys = refuse(true)
    // Storing or copying a value begins by reading its prototype. A machine tries to copy the event for each custom
    // action, so in a machine this read does not count as a use of the result.
    traps.getPrototypeOf = refuse(this.#isWorkflow)
    return guard
  }
}

/**
 * Replaces the markers of unstored results in the output of `source`. Only activities produce such markers, so a value
 * of the same form from any other source is the user's data.
 */
export function mapResults(
  output: unknown,
  source: Source | undefined,
  replace: (result: UnstoredResult) => unknown,
): unknown {
  // An `each` runs its task for every item, and its output is a list in which each item may have a marker.
  const task = source?.kind === 'each' ? source.of : source
  return task?.kind === 'activity' ? mapUnstored(output, source !== task, replace) : output
}

function mistakeOf(
  { activity, idempotencyKey, reason, once, call }: UnstoredResult,
  source: Source | undefined,
): WorkflowMistake {
  const task = source?.kind === 'each' ? source.of : source
  // A plain promise is XState's `fromPromise`. It is recognized by its policy, under which no error is retried.
  const isPlainPromise = task?.kind === 'activity' && task.policy.isErrorFinal === true
  // The warning precedes the reason, since a problem's title has only the beginning of a message.
  const details = isPlainPromise
    ? `. A plain promise has no idempotency key, so a retry does its work a second time. It was not stored because ${reason}`
    : ` (${reason})`
  const repeating = isPlainPromise
    ? 'If a repeat is safe, make it return plain data and retry the actor; otherwise change the code to do without its result'
    : 'Make it return plain data, and retry the actor: that repeats the call under its idempotency key'
  // The marker keeps the input in `call`, so that a retry can repeat the call. `call` is absent if the input was large.
  const limit =
    call === undefined
      ? '. If the retry is refused, the input was too large to keep: change the code to do without the result'
      : ''
  const advice = once
    ? 'It runs at most once, so change the code to do without its result'
    : repeating + limit
  const message = `the code uses the result of '${activity}', which succeeded but could not be stored${details}. ${advice}`
  // An operator's retry finds the call to repeat by the key in `details.unstored`.
  return Object.assign(new WorkflowMistake(message), { details: { unstored: idempotencyKey } })
}
