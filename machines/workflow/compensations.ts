/**
 * Runs the compensations of a body that has failed or was canceled, newest first. Each is a branch outside of the body's tree,
 * so no stop reaches it.
 */
import { toErrorValue } from '../../actors/codec/codec.js'
import { errorOf } from '../../actors/errors/wire-error.js'
import { COMPENSATION_FAILED } from '../../actors/model/problem.js'
import { Branch, type Turns, type Wait } from './branch.js'
import { COMPENSATING, type Outcome } from './recorded-steps.js'
import type { Recorder } from './recorder.js'
import { type Compensate, stepIn } from './steps.js'
import type { Step } from './types.js'
import type { Settled } from './unwinding.js'

export class Compensations {
  /** Those that have not begun, oldest first. */
  readonly #left: Compensate[]
  /** The one that the next waits for. */
  #current: Branch | undefined
  /** More than the current one only after a retry. */
  #runningCount = 0
  readonly #errors = new Map<Branch, unknown>()
  /** For each compensation whose latest result is an error: the id of that call, then those of the stopped calls that have ended since. */
  readonly #lastFailures = new Map<Branch, string[]>()
  readonly #bodyResult: Settled
  readonly #turns: Turns
  readonly #recorder: Recorder

  /** @param added is copied, so an `undo` within a compensation has no effect */
  constructor(added: readonly Compensate[], bodyResult: Settled, turns: Turns, recorder: Recorder) {
    this.#left = [...added]
    this.#bodyResult = bodyResult
    this.#turns = turns
    this.#recorder = recorder
    recorder.outcome({ id: COMPENSATING, output: undefined })
  }

  /** How the run ends; undefined until all compensations have ended. */
  get result(): Settled | undefined {
    if (this.#left.length + this.#runningCount > 0) return undefined
    if (this.#errors.size === 0) return this.#bodyResult
    const cause = toErrorValue(this.#errors.values().next().value)
    const body = this.#bodyResult
    const error = errorOf({
      name: COMPENSATION_FAILED,
      code: COMPENSATION_FAILED,
      message: `a compensation has failed: ${cause.message}`,
      details: { count: this.#errors.size, ...(!body.ok && { runError: toErrorValue(body.error) }) },
      cause,
    })
    return { ok: false, error }
  }

  /** After a replay: the outcomes that a retry takes back, as a list of ids for each compensation that a call has failed. */
  get failedCalls(): readonly (readonly string[])[] {
    return [...this.#lastFailures].filter(([branch]) => this.#errors.has(branch)).map(([, ids]) => ids)
  }

  /** Returns whether a compensation was due. It runs in its turn. */
  beginNext(): boolean {
    const compensate = this.#current === undefined ? this.#left.pop() : undefined
    if (compensate === undefined) return false
    const branch: Branch = new Branch(this.#turns, stepsOf(compensate), undefined, result =>
      this.#end(branch, result),
    )
    branch.compensation = branch
    this.#current = branch
    this.#runningCount++
    return true
  }

  /** Lets the next compensation begin, although the current one has not ended. */
  postpone(): void {
    this.#current = undefined
  }

  /** Called by a replay before a wait gets its outcome. */
  note(outcome: Outcome, wait: Wait | undefined): void {
    const branch = wait?.branch.compensation
    if (branch === undefined) return
    if (wait?.isEnding) this.#lastFailures.get(branch)?.push(outcome.id)
    else if ('error' in outcome) this.#lastFailures.set(branch, [outcome.id])
    else this.#lastFailures.delete(branch)
  }

  #end(branch: Branch, result: Settled): void {
    this.#current = undefined
    this.#runningCount--
    if (result.ok) return
    this.#errors.set(branch, result.error)
    const message = 'a compensation has failed: the older ones still run, and then the workflow fails'
    this.#recorder.log({ level: 'error', fields: { error: toErrorValue(result.error) }, message })
  }
}

function* stepsOf(compensate: Compensate): Step<unknown> {
  return yield* stepIn('undo', compensate)
}
