/**
 * Runs workflows by the rules of earlier releases, so that their recorded steps replay to the same results. Each class
 * here overrides only what differs from today's rules. A body uses these classes only if one of its entries, recorded
 * or present, runs by older rules. The rules may change from one entry to the next.
 *
 * A set of rules is named by the format that introduced it. Today's are the rules 6.
 * - Under the rules 5, inputs have no hashes, and a step that is yielded a second time ends at once with `undefined`. A
 *   stop drops the result of a `shield`, the callers of a failed task keep waiting, and a restart that is called off
 *   skips the `finally` blocks of `run`. `continueAsNew` may interrupt a clean-up and drop its error, and it restarts a
 *   run that has returned.
 * - The rules 1 have these differences too. In addition, the events of stopped branches and the errors of their
 *   `finally` blocks are lost, and a stop reaches only the innermost generator that has a step in such a block.
 */
import type { ErrorValue } from '#actors/errors/errors.ts'
import { errorOf } from '#actors/errors/wire-error.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import { FIRST_FORMAT, stepFormat } from '#actors/model/formats.ts'
import type { StepContext } from '#actors/model/logic.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import { Body, type BodyDefinition, type BodyStart } from './body.ts'
import { ABANDONED, type Branch, RUNNING, type Turn, type Wait, type WaitTimer } from './branch.ts'
import { inputHash } from './input-hash.ts'
import type { Claim } from './mailbox.ts'
import { RecordedInputs } from './recorded-inputs.ts'
import { type Outcome, type Recorded, RULES, type Rules } from './recorded-steps.ts'
import type { Recorder } from './recorder.ts'
import { Scheduler } from './scheduler.ts'
import { type Made, StepMaker, type WorkflowMistake } from './steps.ts'
import type { Step } from './types.ts'
import { type Completion, type Progress, type Resumption, resume, suspended, Unwinding } from './unwinding.ts'
import { Waits } from './waits.ts'

/** The newest rules that a step may use: the rules 6 (`RULES`), 5 (`workflowRules`) or 1 (`FIRST_FORMAT`). */
export function rulesFor(context: StepContext): Rules {
  if (stepFormat(context) >= RULES) return RULES
  return stepFormat(context) >= PAST_FORMAT_OF.workflowRules ? PAST_FORMAT_OF.workflowRules : FIRST_FORMAT
}

/**
 * Makes a body that can follow the given rules.
 * @param oldest the oldest rules that the body will run by
 */
export function newBody(definition: BodyDefinition, start: BodyStart, oldest: Rules): Body {
  return oldest === RULES ? new Body(definition, start) : new LegacyBody(definition, start)
}

export function canRunBy(body: Body, rules: Rules): boolean {
  return rules === RULES || body instanceof LegacyBody
}

const isRules1 = ({ rules }: Recorder): boolean => rules === FIRST_FORMAT
const isFromRules6 = ({ rules }: Recorder): boolean => rules >= PAST_FORMAT_OF.inputHashes

class LegacyBody extends Body {
  declare readonly waits: LegacyWaits

  constructor(definition: BodyDefinition, start: BodyStart) {
    super(definition, start, { Scheduler: LegacyScheduler, StepMaker: LegacyStepMaker, Waits: LegacyWaits })
  }

  override handleFailedTask(): boolean {
    return isFromRules6(this.recorder) && super.handleFailedTask()
  }

  /**
   * Under the rules 1, only a row's first outcome is passed in. Each `receive` looks up its own outcome when it begins.
   */
  override replay(row: Recorded, inputs: RecordedInputs): string | undefined {
    if (row.rules !== FIRST_FORMAT) return super.replay(row, inputs)
    this.waits.replayed = row.outcomes
    return super.replay({ ...row, outcomes: row.outcomes.slice(0, 1) }, inputs)
  }
}

class LegacyWaits extends Waits {
  /** The outcomes of the last row with the rules 1 that was replayed. */
  replayed: readonly Outcome[] = []

  override get ending(): readonly string[] {
    return isRules1(this.recorder) ? [] : super.ending
  }

  /** Under the rules 1, a `receive` takes an event from the mailbox as soon as it begins. */
  protected override awaitEvent(wait: Wait, timeoutMs: number | undefined): void {
    const early = isRules1(this.recorder) ? this.#earlyOutcome(wait, timeoutMs === 0) : undefined
    if (early === undefined) super.awaitEvent(wait, timeoutMs)
    else this.pass(early, wait)
  }

  /** Returns the outcome of a `receive` that ends as soon as it begins. `isPoll` means that it has `timeoutMs: 0`. */
  #earlyOutcome(wait: Wait, isPoll: boolean): Outcome | undefined {
    if (this.recorder.isReplay) return this.replayed.find(({ id }) => id === wait.id)
    const claim = this.claimFor(wait)
    return claim !== undefined || isPoll ? { id: wait.id, output: claim?.event } : undefined
  }

  /**
   * The rules 1 record every result as it is. Passing it as the error of a clean-up keeps the result of a stopped call
   * from being dropped.
   */
  override takeResult(outcome: Outcome, isOfCleanUp: boolean): void {
    super.takeResult(outcome, isOfCleanUp || isRules1(this.recorder))
  }

  /** Under the rules 1, the timer ends a `receive` without a last look into the mailbox. */
  override timeOut(id: string): void {
    if (isRules1(this.recorder)) this.complete({ id, output: undefined }, 'timer')
    else super.timeOut(id)
  }

  /** Under the rules 1, an event leaves the mailbox as soon as it is matched, and the error of a clean-up is ignored. */
  protected override pass(outcome: Outcome, wait: Wait): void {
    const { branch } = wait
    const { cleanUpFailure } = branch
    super.pass(outcome, wait)
    if (!isRules1(this.recorder)) return
    branch.cleanUpFailure = cleanUpFailure
    super.consume(branch.claims)
  }

  override consume(claims: readonly Claim[]): void {
    if (!isRules1(this.recorder)) super.consume(claims)
  }

  override release(claims: readonly Claim[]): void {
    if (!isRules1(this.recorder)) super.release(claims)
  }

  /** Under the rules 1, a stop waits only for a single started actor, and not for a child or an attempt. */
  protected override endsLate(wait: Wait): boolean {
    return super.endsLate(wait) && (wait.kind === 'start' || !isRules1(this.recorder))
  }

  /** Under the rules 1, a timer is canceled by an effect even if it was set in the same entry. */
  protected override cancelTimer(timer: WaitTimer): void {
    if (isRules1(this.recorder)) this.recorder.effect({ type: 'cancel', id: timer.id })
    else super.cancelTimer(timer)
  }

  /**
   * The older rules record no hashes, but a replay still compares inputs: edited code may yield a call in an earlier
   * entry than the one that has its hash.
   */
  protected override noteInput(name: string, use: number, input: unknown): void {
    if (isFromRules6(this.recorder) || this.recorder.isReplay) super.noteInput(name, use, input)
  }

  /** Under the older rules, received events are compared only in the replays for an upgrade (`InferredInputs`). */
  protected override compareEvent(wait: Wait, event: ActorEvent): void {
    if (isFromRules6(this.recorder) || this.recorder.recordedInputs instanceof InferredInputs)
      super.compareEvent(wait, event)
  }

  /** The older rules do not copy the error, so what the code changes in the error's `details` is recorded. */
  protected override failureOf(error: ErrorValue): Completion {
    return isFromRules6(this.recorder) ? super.failureOf(error) : { ok: false, error: errorOf(error) }
  }
}

class LegacyScheduler extends Scheduler {
  /** The branches whose generators have not ended since they were stopped, in the order of the stops. */
  readonly #stopped = new Set<Branch>()
  #wasRules1 = true

  /**
   * Begins an entry. Under the rules 1, a generator may have gone on with ordinary code after its stop. So when the
   * rules change from or to the rules 1, each branch that is being unwound is checked. If it waits in a `finally`
   * block, `adopt` carries its stop on. Otherwise the branch is stopped again.
   */
  override open(): void {
    const isChange = isRules1(this.recorder) !== this.#wasRules1
    this.#wasRules1 = isRules1(this.recorder)
    for (const branch of isChange ? [...this.#stopped] : []) {
      const { state } = branch
      if (state.is !== 'unwinding' || (state.unwinding as LegacyUnwinding).adopt()) continue
      branch.state = RUNNING
      this.stop(branch)
    }
    super.open()
  }

  /**
   * Under the rules 1, a cancellation does not call off a restart that is ready (`next`), so the run continues as new.
   */
  override cancel(): void {
    if (!isRules1(this.recorder) || this.next === undefined) super.cancel()
  }

  /** Before the rules 6, a branch that `continueAsNew` has stopped twice ends twice, and its second result replaces the first. */
  protected override isDue(turn: Turn): boolean {
    const { branch, wasRunning } = turn
    if (!isFromRules6(this.recorder) && !wasRunning && branch.state.is === 'ended') branch.state = ABANDONED
    return super.isDue(turn)
  }

  protected override stop(branch: Branch): void {
    if (branch.state === RUNNING) this.#stopped.add(branch)
    super.stop(branch)
  }

  protected override end(branch: Branch, result: Completion): void {
    this.#stopped.delete(branch)
    super.end(branch, result)
  }

  /** Under the rules 1, the error of a stopped branch's clean-up (`failure`) is dropped. */
  protected override endJoin(
    branch: Branch,
    how: Resumption,
    claims: readonly Claim[],
    failure?: Completion,
  ): void {
    super.endJoin(branch, how, claims, isRules1(this.recorder) ? undefined : failure)
  }

  protected override get keepsShieldResults(): boolean {
    return isFromRules6(this.recorder)
  }

  protected override get unwindsAbandoned(): boolean {
    return isFromRules6(this.recorder)
  }

  protected override unwinding(steps: Step<unknown>, failure: Completion | undefined): Unwinding {
    return new LegacyUnwinding(steps, failure, this.recorder)
  }
}

/** Under the rules 1, the outermost generator is asked to return, and is then resumed as usual. */
class LegacyUnwinding extends Unwinding {
  readonly #outermost: Step<unknown>
  readonly #recorder: Recorder
  /** The number of frames when the stop was adopted. The last of these may have continued by no fault of its own. */
  #adoptedDepth: number | undefined

  constructor(outermost: Step<unknown>, failure: Completion | undefined, recorder: Recorder) {
    super(outermost, failure, recorder.format)
    this.#outermost = outermost
    this.#recorder = recorder
  }

  override start(): Progress {
    if (!isRules1(this.#recorder)) return super.start()
    const { first } = this
    // The constructor has stopped the innermost generator. That is all for now if it has no caller or has yielded.
    if (this.frames.length === 0 || 'request' in first) return first
    return resume(this.#outermost, first.ok ? 'stop' : first)
  }

  override resume(how: Completion): Progress {
    return isRules1(this.#recorder) ? resume(this.#outermost, how) : super.resume(how)
  }

  /**
   * Takes over a stop that was continued by other rules. Returns false if the pending step is not one of a `finally` block: then
   * the generator has escaped its stop.
   */
  adopt(): boolean {
    // Finds the outermost generator that has moved on since the stop. The generators that it had called are gone.
    for (const [depth, { generator, delegate }] of this.frames.entries()) {
      const now = suspended(generator)
      if (now.delegate === delegate) continue
      this.frames.length = depth + 1
      this.#adoptedDepth = this.frames.length
      return this.source() !== undefined && this.waitIn(now)
    }
    return true
  }

  protected override failByEscape(): void {
    if (this.frames.length !== this.#adoptedDepth) super.failByEscape()
  }
}

class LegacyStepMaker extends StepMaker {
  readonly #repeatable = new WeakSet<Made>()

  /**
   * A run that has repeated this very step under older rules may go on doing so: its recorded steps depend on that, so corrected
   * code could not replay them.
   */
  override repeated(made: Made): WorkflowMistake | undefined {
    if (!isFromRules6(this.recorder)) {
      this.#repeatable.add(made)
      return undefined
    }
    const mistake = super.repeated(made)
    if (!this.#repeatable.has(made)) return mistake
    const message = `${mistake?.message}. This run has done so before, and the step ends at once with undefined as it did then`
    this.recorder.log({ level: 'warn', fields: {}, message, isOnce: true })
    return undefined
  }
}

/** For rows without hashes: takes the inputs from a replay by the code that recorded them, and compares a second replay with those. */
export class InferredInputs extends RecordedInputs {
  /** False during the first replay, in which `differs` only collects hashes. The caller sets it before the second. */
  isComplete = false
  readonly #inferred = new Map<string, number>()

  override differs(name: string, use: number, input: unknown): boolean {
    const [call, hash] = [`${use} ${name}`, inputHash(input)]
    if (this.isComplete) return (this.#inferred.get(call) ?? hash) !== hash
    if (!super.differs(name, use, input)) this.#inferred.set(call, hash)
    return false
  }
}
