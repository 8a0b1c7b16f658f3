/**
 * The body of a workflow in memory: its generator, and those of its branches: of `all`, `race`, `shield` and `begin`.
 *
 * Deterministic: branches take turns in the order in which they became ready, until all of them wait. Only then is the oldest
 * event that has a receiver delivered. So the same outcomes in the same order lead to the same state. The body stores
 * nothing: it takes outcomes, and exposes its effects, its pending waits and its mailbox.
 */

import { inspect } from 'node:util'
import { copyKnown, normalize, toErrorValue } from '../../actors/codec/codec.js'
import { setOwn } from '../../actors/codec/special.js'
import type { ErrorValue } from '../../actors/errors/errors.js'
import { errorOf } from '../../actors/errors/wire-error.js'
import type { ActorEvent } from '../../actors/model/command.js'
import { type Capacity, FORMAT_OF } from '../../actors/model/formats.js'
import type { Effect, LogLine } from '../../actors/model/logic.js'
import { Reference } from '../../actors/model/reference.js'
import { appended } from '../../actors/util/appended.js'
import { runDeterministically } from '../common/deterministic-window.js'
import { seedWithActor } from '../common/random.js'
import type { AnySchemas } from '../common/schema-types.js'
import { parseNow, schemaFor } from '../common/schemas.js'
import { Join, type JoinRequest } from './join.js'
import type { Claim, Mailbox } from './mailbox.js'
import { PendingWaits, stepId, type Wait } from './pending-waits.js'
import { type InputRun, type RecordedInputs, withInput } from './recorded-inputs.js'
import type { Outcome, Recorded, Rules } from './recorded-steps.js'
import { type CallKind, CHILD, INVOCATION, type QueuedTimer, StepQueue } from './step-queue.js'
import { Awaitable, type Request, StepMaker, WorkflowMistake } from './steps.js'
import type { Step, StepRequest } from './types.js'
import { type Progress, resume, type Settled, STOPPED, Unwinding } from './unwinding.js'
import { WithLog } from './workflow-log.js'

/**
 * How a step runs: as a task of the workflow, as one or several root actors, or as a child with or without clean-up code. An
 * awaited task is an activity with `onStop: 'wait'`.
 */
export type ActorKind = 'task' | 'awaited task' | 'start' | 'each start' | 'child' | 'cancellable child'

export interface BodyDefinition {
  readonly run: (steps: object, input: unknown) => Generator<StepRequest, unknown, unknown>
  readonly actors: ReadonlyMap<string, ActorKind>
  readonly replies?: AnySchemas | undefined
}

export interface BodyStart {
  readonly input: unknown
  /** The workflow's context, which the body may change. */
  readonly context: unknown
  readonly key: string
  readonly mailbox: Mailbox
  /** Whether the workflow runs with a change of its code. */
  patched(change: string): boolean
}

/** A sequence of steps that runs by itself: the body, a branch of a join, or a task of `begin`. */
class Branch {
  readonly steps: Step<unknown>
  /** Whether it is a single step, without code of the workflow. */
  readonly isPlain: boolean
  readonly ended: (result: Settled, claims: readonly Claim[]) => void
  /** What the branch is waiting for. */
  waits: Waiting | Join<Branch> | Task | undefined = undefined
  /** For a plain branch: the nearest branch with code, which owns the tasks that the plain one begins. */
  readonly codeBranch: Branch | undefined
  /** The tasks that it has begun: those that run, and those whose errors no code has seen. */
  tasks: Set<Task> | undefined = undefined
  /** Set when its generator has ended, while it waits for its tasks to end. */
  result: Settled | undefined = undefined
  /** The events within the result of its last step, until code of the workflow gets that result. */
  claims: readonly Claim[] = NONE
  /** Whether it has had a turn. */
  hasBegun = false
  /** Set when the branch is stopped: a turn scheduled before that is skipped. */
  isStopping = false
  /** Set by `continueAsNew`: the branch ends like a stopped one, but none of its code runs anymore. */
  isAbandoned = false
  /** Set once its generators were asked to end. */
  unwinding: Unwinding | undefined = undefined
  /** The error of a clean-up that it has waited for, until its code gets that error. */
  cleanUpFailure: Settled | undefined = undefined

  constructor(steps: Step<unknown>, codeBranch: Branch | undefined, ended: Branch['ended']) {
    this.steps = steps
    this.isPlain = codeBranch !== undefined
    this.codeBranch = codeBranch
    this.ended = ended
  }
}

class Waiting implements Wait {
  readonly id: string
  readonly branch: Branch
  number = 0
  types: readonly string[] | undefined = undefined
  timer: BodyTimer | undefined = undefined
  /** For the call of an actor. */
  kind: ActorKind | undefined = undefined
  /** The effect that starts a call, while that is queued. */
  start: Effect | undefined = undefined
  /** For an actor: whether to wait until it has ended after it was cancelled. */
  endsLate = false
  /** Whether it was cancelled. */
  isEnding = false

  constructor(id: string, branch: Branch) {
    this.id = id
    this.branch = branch
  }
}

interface BodyTimer extends QueuedTimer {
  readonly id: string
  /** Undefined while it is queued. */
  effect: Effect | undefined
}

/** What `begin` has begun. */
class Task {
  readonly branch: Branch
  result: Settled | undefined
  /** The branches that wait for its end, each with whether it wants the result. */
  readonly waiters = new Map<Branch, boolean>()
  readonly owner: Branch

  constructor(owner: Branch, begin: (task: Task) => Branch) {
    this.owner = owner
    this.branch = begin(this)
  }
}

interface Turn {
  readonly branch: Branch
  readonly how: Settled | 'stop'
  /** Whether the branch was already stopping. */
  readonly wasStopping: boolean
  next: Turn | undefined
}

/** Which event completed a wait by itself; the other ways to complete it are then cancelled. */
type EndedBy = 'result' | 'timer' | 'nothing'

const BEGIN: Settled = { ok: true, value: undefined }
const ENDED: Settled = { ok: true, value: STOPPED }
const NONE: readonly never[] = []
const TASK_STOPPED: ErrorValue = {
  name: 'Stopped',
  code: 'Stopped',
  message: 'the task was stopped, so it has no result: to wait for its clean-up, write yield* task.stop()',
}
const UNAWAITED_FAILURE =
  'a task of begin failed: its error is thrown where the task is awaited, or else when the code that began it ends'

/** The id of the outcome that records the start, with the input as output. */
export const BEGINNING = ''
/** The id of the outcome that records a cancellation of the workflow. No step can have this id. */
export const CANCELLED = '\0cancelled'

/** Maximum number of branch turns in one entry; each begins or ends a step. */
const TURNS_MAX = 100_000

export class Body {
  readonly context: unknown
  readonly mailbox: Mailbox
  readonly #actors: BodyDefinition['actors']
  readonly #replies: BodyDefinition['replies']
  readonly #maker = new StepMaker(this.#warnOfRepeat.bind(this))
  /** Queued calls are not among them. */
  readonly #waiting = new PendingWaits<Waiting>()
  readonly #queue = new StepQueue<Waiting, BodyTimer>()
  #timersBegun = 0
  /** The pending waits whose actors were asked to end. */
  #endingCount = 0
  /** The pending `receive`s with `timeoutMs: 0`. */
  #polls: Set<Waiting> | undefined
  /** How often each name was used: the second `charge` gets the id `charge.2`. */
  readonly #uses = new Map<string, number>()
  /** The turns that wait, as a linked list: there is usually one. */
  #firstTurn: Turn | undefined
  #lastTurn: Turn | undefined
  #turnsTaken = 0
  readonly #main: Branch
  /** Branches that were stopped and have not ended. */
  #stopping: Set<Branch> | undefined
  #rules: Rules = 1
  #at = 0
  /** Set during a replay, whose effects were carried out before and whose events have left the mailbox already. */
  #replayed: Recorded | undefined
  /** Set during a replay. */
  #recordedInputs: RecordedInputs | undefined
  #changedStep: string | undefined
  #inputs: InputRun[] | undefined
  #effects: readonly Effect[] = NONE
  #outcomes: readonly Outcome[] = NONE
  #result: Settled | undefined
  #next: { readonly input: unknown } | undefined
  /** Becomes `#next` when the work that `continueAsNew` waits for has ended. */
  #deferred: { readonly input: unknown } | undefined
  #isCancelled = false
  /** Tasks that the code has stopped in its present turn. */
  readonly #tasksToStop: Task[] = []
  #shields = 0
  #logs: readonly LogLine[] = NONE
  /** The events that the code has received, each with the id of its call while that has no reply. */
  #received: WeakMap<object, string | undefined> | undefined

  constructor(
    { run, actors, replies }: BodyDefinition,
    { input, context, key, mailbox, patched }: BodyStart,
  ) {
    this.#actors = actors
    this.#replies = replies
    this.mailbox = mailbox
    this.context = context
    const steps = run(this.#stepsOf(key, patched), input)
    if (typeof steps?.next !== 'function')
      throw new WorkflowMistake(
        `run: expected a generator function (*run), found a function that returns ${typeof steps}`,
      )
    this.#main = this.#branch(steps, undefined, result => {
      if (result.ok && this.#deferred !== undefined && !this.#isCancelled) this.#next = this.#deferred
      else this.#result = result.ok && this.#deferred !== undefined ? ENDED : result
    })
    // No code has a reference to this generator, so it needs no mark.
    this.#main.hasBegun = true
  }

  /** The result of the body; undefined while it runs. */
  get result(): Settled | undefined {
    return this.#result
  }

  /** The input of the next run, when the body has called `continueAsNew`. */
  get next(): { readonly input: unknown } | undefined {
    return this.#result === undefined ? this.#next : undefined
  }

  /** The id of the first step that a replay has yielded with another input than was recorded. */
  get changedStep(): string | undefined {
    return this.#changedStep
  }

  get waits(): Omit<PendingWaits<Waiting>, 'add' | 'delete'> {
    return this.#waiting
  }

  get queue(): Pick<StepQueue<Waiting, BodyTimer>, 'binding' | 'hasStartable'> {
    return this.#queue
  }

  isReceiving(type: string): boolean {
    return this.#receiverOf(type) !== undefined
  }

  /** Ids of the pending waits whose actors were asked to end. Always empty under the rules of format 1. */
  get ending(): readonly string[] {
    if (this.#rules === 1 || this.#endingCount === 0 || !this.isCleaningUp) return NONE
    return this.#waiting.all.filter(({ isEnding }) => isEnding).map(({ id }) => id)
  }

  /** Whether a `shield` is in progress, or a branch was stopped and has not ended yet. */
  get isCleaningUp(): boolean {
    return (this.#stopping?.size ?? 0) > 0 || this.#shields > 0
  }

  /** Whether an event in the mailbox has a receiver. */
  get hasBacklog(): boolean {
    return this.#waiting.hasReceivers && this.mailbox.has(this.#receiverOf)
  }

  /** The number of effects since the last `takeEffects`. */
  get effectCount(): number {
    return this.#effects.length
  }

  /** Begins an entry, and in the first one the body. Like the methods that follow, it returns when all branches wait. */
  open(at: number, rules: Rules, capacity: Capacity | undefined): void {
    this.#queue.open(capacity)
    this.#at = at
    this.#turnsTaken = 0
    const isChange = rules > 1 !== this.#rules > 1
    this.#rules = rules
    this.#maker.allowsRepeats = !this.#comparesInputs
    if (isChange) for (const branch of [...(this.#stopping ?? [])]) this.#stopIfEscaped(branch)
    this.#run()
  }

  /** Ends an entry: starts the queued calls and sets the queued timers that there is room for. */
  close(): void {
    const queue = this.#queue
    if (queue.isEmpty) return
    for (const kind of [INVOCATION, CHILD] as const)
      for (let call = queue.nextCall(kind); call !== undefined; call = queue.nextCall(kind)) this.#start(call)
    for (let timer = queue.nextTimer(); timer !== undefined; timer = queue.nextTimer())
      this.#setTimer(timer, timer.dueAt - this.#at)
  }

  /** Passes the result of an actor to the step that waits for it. @param isOfCleanUp whether it failed after it was cancelled */
  settle(outcome: Outcome, isOfCleanUp = false): void {
    const isDropped = this.#rules > 1 && this.#waiting.get(outcome.id)?.isEnding === true && !isOfCleanUp
    this.#settle(isDropped ? { id: outcome.id, output: undefined } : outcome, 'result')
  }

  /** Ends a `sleep`, or a `receive` for which no event has arrived. */
  timeOut(id: string): void {
    const types = this.#rules > 1 ? this.#waiting.get(id)?.types : undefined
    const claim = types && this.mailbox.claim(type => (types.includes(type) ? id : undefined))
    this.#settle({ id, output: claim?.event, call: claim?.call }, 'timer')
  }

  cancel(): void {
    this.#settle({ id: CANCELLED, output: undefined }, 'nothing')
  }

  /** Passes the oldest event that has a receiver to the `receive` that began first. Returns whether there was one. */
  deliver(): boolean {
    const claim = this.#waiting.hasReceivers ? this.mailbox.claim(this.#receiverOf) : undefined
    if (claim !== undefined) this.#settle({ id: claim.id, output: claim.event, call: claim.call }, 'nothing')
    return claim !== undefined
  }

  /** Ends the oldest `receive` that does not wait. Returns whether there was one. */
  endPoll(): boolean {
    const poll = this.#polls?.values().next().value
    if (poll !== undefined) this.#settle({ id: poll.id, output: undefined }, 'nothing')
    return poll !== undefined
  }

  /** Repeats an entry. Returns the id of the first outcome that no step waits for, if any. */
  replay(recorded: Recorded, inputs: RecordedInputs): string | undefined {
    const { at, rules, outcomes, capacity } = recorded
    this.#replayed = recorded
    this.#recordedInputs = inputs
    this.#maker.isReplay = true
    this.open(at, rules, capacity)
    // Under the rules of format 1, a `receive` takes one of the further outcomes when it begins.
    for (const outcome of rules > 1 ? outcomes : outcomes.slice(0, 1))
      if (outcome.id !== BEGINNING && !this.#settle(outcome, 'nothing')) return outcome.id
    this.close()
    this.#replayed = undefined
    this.#recordedInputs = undefined
    this.#maker.isReplay = false
    return undefined
  }

  /** The effects since the last call. */
  takeEffects(): readonly Effect[] {
    const effects = this.#effects
    this.#effects = NONE
    return effects
  }

  /** What the code has logged since the last call. */
  takeLogs(): readonly LogLine[] {
    const logs = this.#logs
    this.#logs = NONE
    return logs
  }

  /** The outcomes consumed since the last call. Replayed in this order, they lead to the same state. */
  takeOutcomes(): readonly Outcome[] {
    const outcomes = this.#outcomes
    this.#outcomes = NONE
    return outcomes
  }

  /** The hashes of the calls that were yielded since the last call. */
  takeInputs(): readonly InputRun[] | undefined {
    const inputs = this.#inputs
    this.#inputs = undefined
    return inputs
  }

  get #comparesInputs(): boolean {
    return this.#rules >= FORMAT_OF.inputHashes
  }

  /** Returns whether something waited for the outcome. */
  #settle(outcome: Outcome, by: EndedBy): boolean {
    const waiting = this.#waiting.get(outcome.id)
    if (waiting === undefined && outcome.id !== CANCELLED) return false
    if (this.#replayed === undefined) this.#outcomes = appended(this.#outcomes, outcome)
    if (waiting === undefined) this.#stopBody()
    else {
      this.#leave(waiting, by)
      this.#pass(outcome, waiting)
    }
    this.#run()
    return true
  }

  #pass(outcome: Outcome, { id, branch, types, isEnding }: Waiting): void {
    if (isEnding === true) {
      if ('error' in outcome && this.#rules > 1) branch.cleanUpFailure = this.#failureOf(outcome.error)
      return this.#turn(branch, 'stop')
    }
    if ('error' in outcome) return this.#turn(branch, this.#failureOf(outcome.error))
    const event = types && (outcome.output as ActorEvent | undefined)
    // The input of a `receive` is its types. They may change, as long as they include that of the recorded event.
    const isCompared = this.#comparesInputs || this.#recordedInputs?.coversAllRows === true
    if (event !== undefined && isCompared && !types!.includes(event.type)) this.#changedStep ??= id
    if (event !== undefined) branch.claims = [{ id, event }]
    if (this.#rules === 1) this.#consume(branch.claims)
    // A copy, since the body may change the value. In a replay no other code has a reference to a result.
    const value = this.#replayed === undefined ? copyKnown(outcome.output) : outcome.output
    if (event !== undefined)
      this.#received = (this.#received ?? new WeakMap()).set(value as object, outcome.call)
    this.#turn(branch, { ok: true, value })
  }

  /** From a copy, since the code may change the error's `details` before the outcome is recorded. */
  #failureOf(error: ErrorValue): Settled {
    return failureOf(this.#comparesInputs ? copyKnown(error) : error)
  }

  #run(): void {
    for (let turn = this.#firstTurn; turn !== undefined && this.#next === undefined; turn = turn.next) {
      if (this.#turnsTaken++ > TURNS_MAX)
        throw new WorkflowMistake(
          `the workflow took more than ${TURNS_MAX} steps without waiting for an activity, a timer or an event: check it for an endless loop`,
        )
      const { branch, how, wasStopping } = turn
      if (wasStopping === branch.isStopping) this.#proceed(branch, how)
      // Only now, since a task may stop itself.
      if (this.#tasksToStop.length > 0 && this.#next === undefined)
        for (const task of this.#tasksToStop.splice(0)) this.#stopTask(task)
    }
    this.#firstTurn = undefined
    this.#lastTurn = undefined
    const isIdle = this.#waiting.size === 0 && this.#queue.isEmpty
    if (isIdle && this.#result === undefined && this.#next === undefined)
      throw new WorkflowMistake('deadlock: tasks of begin wait for each other or for themselves')
  }

  #proceed(branch: Branch, how: Settled | 'stop'): void {
    if (!branch.hasBegun) this.#maker.start(branch.steps, branch.isPlain)
    branch.hasBegun = true
    if (how !== 'stop' && !how.ok) branch.cleanUpFailure = undefined
    if (!branch.isPlain && !branch.isAbandoned) {
      if (this.#rules > 1) this.#consume(branch.claims)
      branch.claims = NONE
    }
    const progress = this.#resume(branch, how)
    if ('request' in progress) {
      this.#maker.assertAllTaken()
      return this.#begin(branch, progress.request as Request)
    }
    this.#maker.assertAllTaken(progress.ok ? undefined : progress.error)
    branch.result = progress
    branch.unwinding = undefined
    if (branch.tasks !== undefined) for (const task of branch.tasks) this.#stopTask(task)
    this.#endIfIdle(branch)
  }

  /** Ends a branch whose generator and tasks have ended. Without an error of its own, it fails with an error that no code has seen. */
  #endIfIdle(branch: Branch): void {
    let { result } = branch
    if (result === undefined) return
    for (const task of branch.tasks ?? NONE) {
      if (task.result === undefined) return
      if (result.ok) result = task.result
    }
    this.#stopping?.delete(branch)
    branch.ended(result, branch.claims)
  }

  #beginTask(branch: Branch, step: Step<unknown>): void {
    const owner = branch.codeBranch ?? branch
    const task = new Task(owner, own => this.#branch(step, undefined, result => this.#endTask(own, result)))
    owner.tasks = (owner.tasks ?? new Set<Task>()).add(task)
    const waitFor = (wantsResult: boolean) =>
      new Awaitable(() => this.#maker.make('task', { kind: 'await', task, wantsResult }))
    const stop = () => {
      this.#tasksToStop.push(task)
      return waitFor(false)
    }
    this.#turn(branch, { ok: true, value: Object.assign(waitFor(true), { stop }) })
  }

  #stopTask(task: Task): void {
    if (task.result === undefined) this.#stop(task.branch)
  }

  #endTask(task: Task, result: Settled): void {
    const { owner, waiters } = task
    task.result = result
    if (result.ok) owner.tasks!.delete(task)
    else if (waiters.size === 0 && owner.result === undefined)
      this.#log({ level: 'warn', fields: { error: toErrorValue(result.error) }, message: UNAWAITED_FAILURE })
    for (const [waiter, wantsResult] of waiters) this.#awaitTask(waiter, task, wantsResult)
    waiters.clear()
    this.#endIfIdle(owner)
  }

  #awaitTask(branch: Branch, task: Task, wantsResult: boolean): void {
    const { result } = task
    if (result === undefined) {
      branch.waits = task
      task.waiters.set(branch, wantsResult)
      return
    }
    branch.waits = undefined
    task.owner.tasks!.delete(task)
    if (result.ok && !wantsResult) this.#turn(branch, BEGIN)
    else this.#turn(branch, result.ok && result.value === STOPPED ? failureOf(TASK_STOPPED) : result)
  }

  /** The error of a task that no code has seen is thrown instead, since the restart would lose it. */
  #continueAsNew(branch: Branch, input: unknown): void {
    const failed = this.#failedTaskIn(this.#main)
    if (failed !== undefined) return this.#awaitTask(branch, failed, true)
    if (this.#deferred !== undefined || delaysRestart(this.#main)) {
      this.#deferred ??= { input }
      return this.#abandon(branch)
    }
    for (const waiting of this.#waiting.all) this.#leave(waiting, 'nothing')
    this.#queue.clear()
    this.#next = { input }
    if (this.#main.isStopping) this.#stopBody()
  }

  /** Ends the body without running its code. Like any stop, that waits for shields and awaited attempts, and then stops the tasks. */
  #abandon(caller: Branch): void {
    const branches = abandonedIn(this.#main, pathTo(caller, this.#main))
    for (const branch of branches) {
      branch.isAbandoned = true
      branch.unwinding = undefined
    }
    for (const branch of branches) {
      if (!branch.isStopping) this.#stop(branch)
      else if (branch === caller || branch.waits !== undefined) this.#interrupt(branch)
    }
  }

  #failedTaskIn({ tasks, waits }: Branch): Task | undefined {
    const running = waits instanceof Join ? [...waits.running] : []
    for (const task of tasks ?? NONE) {
      if (task.result !== undefined) return task
      running.push(task.branch)
    }
    for (const branch of running) {
      const failed = this.#failedTaskIn(branch)
      if (failed !== undefined) return failed
    }
    return undefined
  }

  #resume(branch: Branch, how: Settled | 'stop'): Progress {
    const { steps, unwinding, cleanUpFailure } = branch
    if (how !== 'stop' && !branch.isAbandoned)
      return unwinding !== undefined && this.#rules > 1 ? unwinding.resume(how) : resume(steps, how)
    branch.cleanUpFailure = undefined
    if (branch.isPlain || branch.isAbandoned) return cleanUpFailure ?? ENDED
    branch.unwinding = new Unwinding(steps, cleanUpFailure)
    return this.#rules > 1 ? branch.unwinding.start() : branch.unwinding.startAsBefore()
  }

  #begin(branch: Branch, request: Request): void {
    switch (request?.kind) {
      case 'call':
        return this.#call(branch, request.name, request.input)
      case 'sleep':
        return this.#sleep(branch, request.until)
      case 'receive':
        return this.#receive(branch, request.types, request.timeoutMs)
      case 'all':
      case 'allSettled':
      case 'race':
      case 'shield':
        return this.#join(branch, request)
      case 'begin':
        return this.#beginTask(branch, request.step)
      case 'await':
        return this.#awaitTask(branch, request.task as Task, request.wantsResult)
      case 'continueAsNew':
        return this.#continueAsNew(branch, request.input)
      case 'mistake':
        throw request.mistake
      default:
        throw new WorkflowMistake(
          'the workflow yielded a value that is not a step: write yield* (with the asterisk) before each step',
        )
    }
  }

  #call(branch: Branch, name: string, input: unknown): void {
    const id = this.#idOf(name)
    const copy = stored(`the input of '${id}'`, input)
    this.#noteInput(id, name, copy)
    const kind = this.#actors.get(name)
    const waiting = new Waiting(id, branch)
    waiting.kind = kind
    waiting.start =
      callKindOf(kind) === CHILD
        ? { type: 'spawn', id, src: name, input: copy, syncSnapshot: false }
        : { type: 'invoke', id, src: name, input: copy }
    waiting.endsLate = endsLate(kind, input)
    branch.waits = waiting
    if (this.#queue.addCall(waiting, callKindOf(kind))) this.#start(waiting)
  }

  /** Records the hash of a call's input, or in a replay compares it. */
  #noteInput(id: string, name: string, input: unknown): void {
    const use = this.#uses.get(name)!
    if (this.#recordedInputs?.differs(name, use, input) === true) this.#changedStep ??= id
    if (this.#replayed === undefined && this.#comparesInputs)
      this.#inputs = withInput(this.#inputs, name, use, input)
  }

  #start(call: Waiting): void {
    this.#do(call.start!)
    call.start = undefined
    this.#waiting.add(call)
  }

  #sleep(branch: Branch, until: number | Date): void {
    const delayMs = typeof until === 'number' ? until : until.getTime() - this.#at
    const waiting = new Waiting(this.#idOf('sleep'), branch)
    waiting.timer = this.#beginTimer(waiting.id, delayMs)
    this.#wait(waiting)
  }

  #receive(branch: Branch, types: readonly string[], timeoutMs: number | undefined): void {
    const waiting = new Waiting(this.#idOf('receive'), branch)
    waiting.types = types
    const isPoll = timeoutMs === 0
    const early = this.#rules === 1 ? this.#earlyOutcome(waiting.id, types, isPoll) : undefined
    if (early !== undefined) {
      if (this.#replayed === undefined) this.#outcomes = appended(this.#outcomes, early)
      return this.#pass(early, waiting)
    }
    if (timeoutMs !== undefined && !isPoll) waiting.timer = this.#beginTimer(waiting.id, timeoutMs)
    this.#wait(waiting)
    if (isPoll) this.#polls = (this.#polls ?? new Set<Waiting>()).add(waiting)
  }

  /** Under the rules of format 1, a `receive` takes an event from the mailbox as soon as it begins. */
  #earlyOutcome(id: string, types: readonly string[], isPoll: boolean): Outcome | undefined {
    if (this.#replayed !== undefined) return this.#replayed.outcomes.find(outcome => outcome.id === id)
    const claim = this.mailbox.claim(type => (types.includes(type) ? id : undefined))
    return claim !== undefined || isPoll ? { id, output: claim?.event } : undefined
  }

  readonly #receiverOf = (type: string): string | undefined => this.#waiting.receiverOf(type)?.id

  #join(branch: Branch, request: JoinRequest): void {
    if (request.kind === 'shield') this.#shields++
    const join = new Join<Branch>(request, {
      begin: (steps, isPlain, ended) =>
        this.#branch(steps, isPlain ? (branch.codeBranch ?? branch) : undefined, ended),
      stop: other => this.#stop(other),
      release: claims => this.#release(claims),
      ended: (result, claims, cleanUpFailure) => {
        branch.waits = undefined
        if (request.kind === 'shield') this.#shields--
        if (this.#rules > 1 && cleanUpFailure !== undefined) {
          branch.cleanUpFailure = cleanUpFailure
          this.#release(claims)
          return this.#turn(branch, result === 'stop' ? result : cleanUpFailure)
        }
        branch.claims = claims
        this.#turn(branch, result)
      },
    })
    branch.waits = join
    join.start()
  }

  /** A new branch, which begins in its turn. @param codeBranch only for a plain branch */
  #branch(steps: Step<unknown>, codeBranch: Branch | undefined, ended: Branch['ended']): Branch {
    const branch = new Branch(steps, codeBranch, ended)
    this.#turn(branch, BEGIN)
    return branch
  }

  /** A cancelled workflow does not continue as new. */
  #stopBody(): void {
    this.#isCancelled = true
    if (this.#next === undefined) return this.#stop(this.#main)
    if (this.#rules > 1) this.#result = ENDED
  }

  /**
   * Stops what a branch waits for. Its `finally` blocks run and may have steps of their own, which a second stop does not
   * interrupt.
   */
  #stop(branch: Branch): void {
    if (branch.isStopping || (branch === this.#main && this.#result !== undefined)) return
    branch.isStopping = true
    this.#stopping = (this.#stopping ?? new Set<Branch>()).add(branch)
    if (branch.result === undefined) this.#interrupt(branch)
  }

  #interrupt(branch: Branch): void {
    this.#release(branch.claims)
    branch.claims = NONE
    const { waits } = branch
    if (waits instanceof Join) return waits.stop()
    if (waits instanceof Task) {
      waits.waiters.delete(branch)
      branch.waits = undefined
      return this.#turn(branch, 'stop')
    }
    if (waits?.isEnding === true) return
    if (waits?.endsLate === true && !this.#queue.has(waits) && (waits.kind === 'start' || this.#rules > 1)) {
      waits.isEnding = true
      this.#endingCount++
      return this.#do({ type: 'stop', id: waits.id, isAwaited: true })
    }
    if (waits !== undefined) this.#leave(waits, 'nothing')
    this.#turn(branch, 'stop')
  }

  /** Under the rules of format 1, the caller of a stopped generator may have continued. */
  #stopIfEscaped(branch: Branch): void {
    if (branch.unwinding === undefined || branch.unwinding.adopt()) return
    branch.unwinding = undefined
    branch.isStopping = false
    this.#stop(branch)
  }

  #consume(claims: readonly Claim[]): void {
    if (claims.length > 0 && this.#replayed === undefined) this.mailbox.consume(claims)
  }

  #release(claims: readonly Claim[]): void {
    if (claims.length > 0 && this.#replayed === undefined && this.#rules > 1) this.mailbox.release(claims)
  }

  #turn(branch: Branch, how: Settled | 'stop'): void {
    const turn: Turn = { branch, how, wasStopping: branch.isStopping, next: undefined }
    if (this.#lastTurn === undefined) this.#firstTurn = turn
    else this.#lastTurn.next = turn
    this.#lastTurn = turn
  }

  #wait(waiting: Waiting): void {
    waiting.branch.waits = waiting
    this.#waiting.add(waiting)
  }

  #leave(waiting: Waiting, by: EndedBy): void {
    const { id, branch, types, timer, kind } = waiting
    branch.waits = undefined
    if (kind !== undefined && !this.#queue.removeCall(waiting, callKindOf(kind))) return
    this.#waiting.delete(waiting)
    if (waiting.isEnding) this.#endingCount--
    if (types !== undefined) this.#polls?.delete(waiting)
    if (timer !== undefined && this.#queue.removeTimer(timer) && by !== 'timer') this.#cancelTimer(timer)
    if (kind !== undefined && by !== 'result') this.#do({ type: 'stop', id })
  }

  #beginTimer(id: string, delayMs: number): BodyTimer {
    const dueAt = this.#at + Math.max(0, delayMs)
    const timer: BodyTimer = { id, dueAt, number: ++this.#timersBegun, effect: undefined }
    // The engine refuses a delay that is not finite.
    if (this.#queue.addTimer(timer) || !Number.isFinite(delayMs)) this.#setTimer(timer, delayMs)
    return timer
  }

  #setTimer(timer: BodyTimer, delayMs: number): void {
    timer.effect = { type: 'timer', id: timer.id, delayMs, event: { type: timer.id } }
    this.#do(timer.effect)
  }

  /** A timer of this entry is not set at all, so that processing a backlog causes no effects. */
  #cancelTimer({ id, effect }: BodyTimer): void {
    const index = this.#rules > 1 ? this.#effects.lastIndexOf(effect!) : -1
    if (index === -1) this.#do({ type: 'cancel', id })
    else (this.#effects as Effect[]).splice(index, 1)
  }

  #do(effect: Effect): void {
    if (this.#replayed === undefined) this.#effects = appended(this.#effects, effect)
  }

  #log(line: LogLine): void {
    if (this.#replayed === undefined) this.#logs = appended(this.#logs, line)
  }

  #warnOfRepeat(problem: string): void {
    const message = `${problem}. This run has done so before, and the step ends at once with undefined as it did then`
    this.#log({ level: 'warn', fields: {}, message, isOnce: true })
  }

  /** Only the first reply counts, and only if the event is a call. */
  #reply(event: ActorEvent, value: unknown): void {
    if (this.#received?.has(event) !== true)
      throw new WorkflowMistake(
        `reply: expected the event object that receive returned, found ${inspect(event, { depth: 0 })}: pass the event itself, not a copy`,
      )
    const call = this.#received.get(event)
    this.#received.set(event, undefined)
    if (call !== undefined && this.#replayed === undefined)
      this.mailbox.calls!.reply(
        call,
        stored(`the reply to '${event.type}'`, this.#parseReply(event, call, value)),
      )
  }

  #parseReply({ type }: ActorEvent, call: string, value: unknown): unknown {
    const schema = schemaFor(this.#replies, type)
    if (schema === undefined) return value
    // A replay does not run the schema, so it must not use up the random numbers of the workflow's code.
    const parsed = runDeterministically({ at: this.#at, seed: seedWithActor(0, call) }, () =>
      parseNow(schema, value),
    )
    if (parsed.problem === undefined) return parsed.value
    throw new WorkflowMistake(
      `reply: expected the reply to '${type}' to match its schema, found ${parsed.problem}`,
    )
  }

  #idOf(name: string): string {
    const uses = (this.#uses.get(name) ?? 0) + 1
    this.#uses.set(name, uses)
    return stepId(name, uses)
  }

  #stepsOf(key: string, patched: BodyStart['patched']): object {
    const maker = this.#maker
    const tools = Object.assign(new WithLog(this.#log.bind(this), !this.#actors.has('log')), {
      reply: this.#reply.bind(this),
      begin: maker.begin.bind(maker),
      shield: maker.shield.bind(maker),
      all: maker.join.bind(maker, 'all'),
      allSettled: maker.join.bind(maker, 'allSettled'),
      race: maker.race.bind(maker),
      sleep: maker.sleep.bind(maker),
      receive: maker.receive.bind(maker),
      continueAsNew: (input: unknown) => maker.make('continueAsNew', { kind: 'continueAsNew', input }),
      context: this.context,
      key,
      sendTo: (actor: unknown, event: ActorEvent) =>
        this.#do({ type: 'send', ...recipient(actor), event: stored('an event it sends', event) }),
      emit: (event: ActorEvent) => this.#do({ type: 'publish', event: stored('an event it emits', event) }),
      patched,
    })
    // Released workflows may have actors named log, reply, begin or shield, which take precedence.
    for (const name of this.#actors.keys())
      setOwn(tools, name, (input: unknown) => maker.make(name, { kind: 'call', name, input }))
    return tools
  }
}

/** The branches directly below a branch that have not ended: those of its join, and its tasks. */
function below({ waits, tasks }: Branch): readonly Branch[] {
  const begun = [...(tasks ?? NONE)].filter(({ result }) => result === undefined)
  return [...(waits instanceof Join ? waits.running : []), ...begun.map(({ branch }) => branch)]
}

/** Whether a task, a shield or an awaited attempt is in progress in a branch or below it. */
function delaysRestart(branch: Branch): boolean {
  const { waits, tasks } = branch
  if (waits instanceof Join ? waits.isShield : !(waits instanceof Task) && waits?.kind === 'awaited task')
    return true
  return (tasks?.size ?? 0) > 0 || below(branch).some(delaysRestart)
}

/** `target` and the branches above it, up to `from`. Empty if it is not below `from`. */
function pathTo(target: Branch, from: Branch): readonly Branch[] {
  if (from === target) return [target]
  const path = below(from).flatMap(branch => pathTo(target, branch))
  return path.length === 0 ? path : [from, ...path]
}

/** The branches on the path, and those of their joins at any depth, except shields and clean-ups in progress. */
function abandonedIn(branch: Branch, path: readonly Branch[]): readonly Branch[] {
  const { waits } = branch
  const isAbandoned = (other: Branch) =>
    path.includes(other) ||
    (waits instanceof Join && !waits.isShield && waits.running.has(other) && !other.isStopping)
  return [
    branch,
    ...below(branch)
      .filter(isAbandoned)
      .flatMap(other => abandonedIn(other, path)),
  ]
}

function failureOf(error: ErrorValue): Settled {
  return { ok: false, error: errorOf(error) }
}

function callKindOf(kind: ActorKind | undefined): CallKind {
  return kind === 'child' || kind === 'cancellable child' ? CHILD : INVOCATION
}

function endsLate(kind: ActorKind | undefined, input: unknown): boolean {
  if (kind === 'start') return isWaitedFor(input)
  if (kind === 'each start') return Array.isArray(input) && input.some(isWaitedFor)
  return kind === 'cancellable child' || kind === 'awaited task'
}

/** Whether to wait for the end of a cancelled actor; see `starts`. */
function isWaitedFor(input: unknown): boolean {
  return ((input as { cancel?: unknown } | undefined)?.cancel ?? 'wait') === 'wait'
}

function recipient(actor: unknown): Pick<Extract<Effect, { type: 'send' }>, 'to' | 'instance'> {
  if (actor instanceof Reference) {
    const { address: to, instance } = actor
    return instance === undefined ? { to } : { to, instance }
  }
  throw new TypeError(
    `sendTo expects ref(type, key) or a reference that came in an event, found ${typeof actor}`,
  )
}

/** A copy, since the body may change the value afterwards. @throws WorkflowMistake for a value that cannot be stored */
function stored<Value>(what: string, value: Value): Value {
  try {
    return normalize(value)
  } catch (cause) {
    throw new WorkflowMistake(`${what} cannot be stored: ${(cause as Error).message}`, { cause })
  }
}
