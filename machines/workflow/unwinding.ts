/**
 * Stops a generator and those that it has called by `yield*`: their `finally` blocks run, from the innermost outwards and
 * with steps of their own, and no other code does.
 *
 * `return()` on the outermost is not enough. When an inner `finally` block yields, its caller later continues as if the call
 * had returned, and an error from a `finally` block can reach a `catch` block that forgets the stop. So each generator is
 * ended by itself, and an error is thrown into it only if its clean-up code handles that error.
 *
 * Suppose a branch is stopped, and a step in its `finally` block fails. The branch cannot catch that error, even with a
 * `try` and `catch` around the `finally` block. The `race` or `all` that stopped the branch throws it, and after a
 * cancellation it fails the workflow. An error from plain code in the `finally` block, such as a `TypeError`, does
 * enter an enclosing `catch` block of the same function, but that block is cut off at its first step.
 */

import { callSites } from '../common/call-sites.ts'
import { type GeneratorSource, sourceOfGenerator } from './generator-source.ts'
import { COMPILED_GENERATOR, isMadeStep, WorkflowMistake } from './steps.ts'
import { catchesAt, contains, type TryStatement } from './try-statements.ts'
import type { Step, StepRequest } from './types.ts'

export type Completion =
  /** `isLate` marks the result of a call that has succeeded after its stop (late-results.ts). */
  | { readonly ok: true; readonly value: unknown; readonly isLate?: boolean }
  | { readonly ok: false; readonly error: unknown }

/** How a generator is resumed: with the result of its step, or to end it. */
export type Resumption = Completion | 'stop'

/** A generator that was resumed has either ended or requested a step. */
export type Progress = Completion | { readonly request: StepRequest }

/** The result of a stopped generator, unless a `finally` block returns a value. */
export const STOPPED = Symbol('stopped')
export const ENDED: Completion = { ok: true, value: STOPPED }

export function resume(generator: Step<unknown>, how: Resumption): Progress {
  if (how === 'stop') return attempt(generator, generator.return, STOPPED)
  return how.ok
    ? attempt(generator, generator.next, how.value)
    : attempt(generator, generator.throw, how.error)
}

/**
 * Resumes `generator` as if `delegate`, which it waits for with `yield*`, had ended with `how`. The delegate does not
 * run again.
 */
export function leave(delegate: Step<unknown>, generator: Step<unknown>, how: Resumption): Progress {
  if (how !== 'stop' && !how.ok) return resume(generator, how)
  const ended = () => ({ done: true as const, value: how === 'stop' ? STOPPED : how.value })
  // `yield*` keeps the delegate's `next`, but looks up `return` and `throw` at each call, so only those can be
  // replaced. To pass a value, a dummy error is thrown into the generator. `yield*` forwards it to `ended`, and takes
  // the value.
  Object.assign(delegate, { return: ended, throw: ended })
  return resume(generator, how === 'stop' ? how : { ok: false, error: undefined })
}

function attempt(
  generator: Step<unknown>,
  method: (value: unknown) => IteratorResult<StepRequest, unknown>,
  value: unknown,
): Progress {
  try {
    const next = method.call(generator, value)
    return next.done === true ? { ok: true, value: next.value } : { request: next.value }
  } catch (error) {
    if (error instanceof WorkflowMistake) throw error
    return { ok: false, error }
  }
}

/** A generator that is suspended in a `yield*`. */
export interface Frame {
  readonly generator: Step<unknown>
  /** What it has called. */
  readonly delegate: Step<unknown>
  readonly site: NodeJS.CallSite | undefined
}

/**
 * How often a stopped generator may escape before it is given up. To escape is to leave a `finally` block and continue
 * with ordinary code.
 */
const ESCAPES_MAX = 100

export class Unwinding {
  /** The generators that have not ended, outermost first, as they were suspended when the stop came. */
  readonly frames: Frame[]
  /** The progress of the innermost generator, which the constructor has stopped. */
  protected readonly first: Progress
  /** Resumed with the result of the pending step. */
  #running: Step<unknown>
  /** Where the last of the frames waits for `#running` in a `finally` block. */
  #cleanUp: Frame | undefined
  /** Source offset of the innermost frame's `finally` block that yielded most recently. */
  #blockStart = 0
  /** Source offset of its latest `finally` block that must not run again. */
  #finishedStart = 0
  #escapes = 0
  /** The error that was last thrown into the last frame. */
  #handled: Completion | undefined
  #failure: Completion | undefined
  #replaced: ((failure: Completion) => void) | undefined
  readonly #format: number

  /**
   * Begins the stop by ending the innermost generator, which is usually that of a step.
   * @param failure the error of a clean-up within that step, if any
   * @param format by which the code runs when the stop comes
   */
  constructor(outermost: Step<unknown>, failure: Completion | undefined, format: number) {
    this.#format = format
    this.#failure = failure
    const { frames, stopped } = stackOf(outermost)
    this.frames = frames
    this.#running = frames.at(-1)?.delegate ?? outermost
    this.first = stopped ?? resume(this.#running, 'stop')
  }

  /** The last error of the clean-up so far. */
  get failure(): Completion | undefined {
    return this.#failure
  }

  /** Whether an earlier `finally` block of the waiting generator may have thrown. JavaScript shows that only when the present one ends. */
  get mayHideError(): boolean {
    const source = this.#cleanUp && this.source()
    if (source === undefined) return false
    return this.#pending(source).some(
      statement => statement.finally?.hasThrow && statement.finally.start < this.#blockStart,
    )
  }

  /** Begins with the `finally` blocks. @param replaced gets each error of the clean-up that a later one replaces */
  start(replaced?: (failure: Completion) => void): Progress {
    this.#replaced = replaced
    return this.#continueFrom(this.first)
  }

  /** Continues the `finally` blocks with the result of their step. */
  resume(how: Completion): Progress {
    return this.#continueFrom(resume(this.#running, how))
  }

  /**
   * Carries the stop outwards through the frames, until a `finally` block yields a step or all generators have ended.
   * @param progress what `#running` has just done
   */
  #continueFrom(progress: Progress): Progress {
    if ('request' in progress) return progress
    let result = progress
    // `#running` has ended. If a `finally` block has called it, that block gets the result, but an error only if a
    // `catch` block within the clean-up takes it. In all other cases, the last frame is stopped.
    let how: Resumption = this.#cleanUp === undefined ? 'stop' : result
    if (!result.ok && (this.#cleanUp === undefined || !this.#handles(this.#cleanUp))) {
      this.#fail(result)
      how = 'stop'
    } else if (!result.ok) this.#handled = result
    // Each round resumes the last frame. That frame either yields a step in a `finally` block, or has escaped and is
    // stopped again in the next round, or ends, so that the next round stops its caller.
    for (let frame = this.frames.at(-1); frame !== undefined; frame = this.frames.at(-1)) {
      const next = this.#escapes > ESCAPES_MAX ? ENDED : leave(this.#running, frame.generator, how)
      how = 'stop'
      if ('request' in next) {
        if (this.waitIn(suspended(frame.generator))) return next
        this.#escaped()
      } else {
        result = this.#resultOf(next)
        this.#endFrame()
      }
    }
    return this.#failure ?? result
  }

  /** Notes where the last frame waits. Returns whether that is in a `finally` block that the stop has to run. */
  protected waitIn(frame: Frame): boolean {
    this.#cleanUp = frame
    this.#running = frame.delegate
    const source = this.source()
    // Without the source, any step that the generator yields counts as a step of a `finally` block.
    if (source === undefined) return true
    const offset = source.offsetOf(frame.site!)
    const block = this.#pending(source).find(statement => contains(statement.finally, offset))?.finally
    if (block === undefined || block.start <= this.#finishedStart) return false
    this.#blockStart = block.start
    return true
  }

  /** The last frame has left a `finally` block by an error that it caught, or by `break` or `continue`. */
  #escaped(): void {
    // The generator may loop back into a `try` statement that it has left, whose `finally` block must not take its
    // steps a second time. The pending blocks run in the order of their offsets, so one offset tells which are
    // finished.
    const [innermost] = this.#pending(this.source()!)
    this.#finishedStart = Math.max(this.#blockStart, innermost?.finally?.start ?? 0)
    if (this.#escapes++ === 0) this.failByEscape()
  }

  protected failByEscape(): void {
    const error = new Error(
      'a stopped generator left its finally block and continued: an error from that block was caught outside of it, ' +
        'or the block used break or continue',
    )
    this.#fail(this.#handled ?? { ok: false, error })
  }

  #fail(failure: Completion): void {
    if (this.#failure !== undefined) this.#replaced?.(this.#failure)
    this.#failure = failure
  }

  /**
   * Checks what the last frame has ended with. If it has returned a value although none of its `finally` blocks has a
   * `return`, the generator has escaped its stop.
   */
  #resultOf(result: Completion): Completion {
    if (!result.ok) this.#fail(result)
    if (!result.ok || result.value === STOPPED) return result
    const source = this.source()
    if (source === undefined || this.#pending(source).some(statement => statement.finally?.hasReturn))
      return result
    this.#escaped()
    return ENDED
  }

  #endFrame(): void {
    this.#running = this.frames.pop()!.generator
    this.#cleanUp = undefined
    this.#handled = undefined
    this.#blockStart = 0
    this.#finishedStart = 0
    this.#escapes = 0
  }

  /** Whether an error at that position is caught by a `try` statement that began after the stop. */
  #handles({ site }: Frame): boolean {
    const source = this.source()
    if (source === undefined) return false
    const [at, stoppedAt] = [source.offsetOf(site!), source.offsetOf(this.frames.at(-1)!.site!)]
    return source.statements.some(
      statement => catchesAt(statement, at, this.#format) && !contains(statement.try, stoppedAt),
    )
  }

  /** The statements of the last frame whose `finally` blocks the stop has to run, in that order. */
  #pending(source: GeneratorSource): readonly TryStatement[] {
    const stoppedAt = source.offsetOf(this.frames.at(-1)!.site!)
    return source.statements.filter(
      statement =>
        statement.finally !== undefined &&
        (contains(statement.try, stoppedAt) || contains(statement.catch, stoppedAt)),
    )
  }

  protected source(): GeneratorSource | undefined {
    const { generator, site } = this.frames.at(-1)!
    return site && sourceOfGenerator(generator, site)
  }
}

/** What `frameOf` makes a generator yield, to tell that it was only inspected and is still suspended. */
const PROBE: StepRequest = { kind: 'probe' }

interface Stack {
  /** Outermost first. */
  readonly frames: Frame[]
  /** Set if the last generator waits in an iterator of another kind: looking into it has stopped it. */
  readonly stopped?: Progress
}

/**
 * The stacks that `framesOf` has stopped by looking into them. `stackOf` hands each out once more, for the unwinding.
 */
const stoppedStacks = new WeakMap<object, Stack>()

function stackOf(outermost: Step<unknown>): Stack {
  const known = stoppedStacks.get(outermost)
  stoppedStacks.delete(outermost)
  if (known !== undefined) return known
  const frames: Frame[] = []
  for (let generator = outermost; isNative(generator) && !isMadeStep(generator);) {
    const found = frameOf(generator)
    if (!('delegate' in found)) return { frames, stopped: found }
    frames.push(found)
    generator = found.delegate
  }
  return { frames }
}

/** The generators that wait for a step, outermost first. If there are none, the code cannot continue, only be unwound. */
export function framesOf(outermost: Step<unknown>): readonly Frame[] {
  const stack = stackOf(outermost)
  if (stack.stopped === undefined) return stack.frames
  stoppedStacks.set(outermost, stack)
  return []
}

function isNative(generator: Step<unknown>): boolean {
  return generator[Symbol.toStringTag as never] === 'Generator'
}

/** Returns where a generator waits after one of its `finally` blocks has yielded. */
export function suspended(generator: Step<unknown>): Frame {
  const found = frameOf(generator)
  if ('delegate' in found) return found
  throw new WorkflowMistake('a finally block yielded without an asterisk: write yield* before a step')
}

/**
 * Finds what a generator has called, without running it: `yield*` passes a call of `return` on, which is intercepted here.
 * A generator that is not suspended in a `yield*` of another generator is stopped instead.
 */
function frameOf(generator: Step<unknown>): Frame | Progress {
  if (!isNative(generator)) return resume(generator, 'stop')
  // Finds the prototype that has the built-in `return`. It cannot be a constant, because each realm has its own.
  let prototype: Step<unknown> = generator
  while (!Object.hasOwn(prototype, 'return')) prototype = Object.getPrototypeOf(prototype)
  if (Object.isFrozen(prototype))
    throw new WorkflowMistake(
      'a workflow or a task cannot be stopped, since this process has frozen the prototype of generators: start it without the code that does so',
    )
  const original = prototype.return
  let frame: Frame | undefined
  let callers: readonly NodeJS.CallSite[] = []
  // The generator itself gets the original method, and only what it calls gets this one.
  prototype.return = function intercept(this: Step<unknown>) {
    // The first caller is the generator, at its `yield*`. Reporting "not done" leaves the generator suspended there.
    callers = callSites(intercept, 2)
    frame = { generator, delegate: this, site: callers[0] }
    return { done: false, value: PROBE }
  }
  try {
    const progress = attempt(generator, original, STOPPED)
    if (isCompiledGenerator(callers)) throw new WorkflowMistake(COMPILED_GENERATOR)
    return 'request' in progress && progress.request === PROBE ? frame! : progress
  } finally {
    prototype.return = original
  }
}

/** Whether a compiler's helper has passed the call on. In V8 a real generator is resumed by the built-in `return`, which has no line. */
function isCompiledGenerator([caller, resumer]: readonly NodeJS.CallSite[]): boolean {
  if (resumer === undefined || !('getScriptHash' in resumer) || resumer.getLineNumber() === null) return false
  // These are the names of the helpers with which TypeScript (`step`) and Babel's regenerator imitate `yield*`.
  return /^(step|maybeInvokeDelegate)$/.test(caller?.getFunctionName() ?? '')
}
