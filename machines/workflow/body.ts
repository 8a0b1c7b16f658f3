/**
 * The body of a workflow in memory: its generator and, for each `all` and `race`, the generators of its branches.
 *
 * Deterministic: branches take turns in the order in which they became ready, until all of them wait. Only then is the oldest
 * event that has a receiver delivered. So the same outcomes in the same order lead to the same state. The body stores
 * nothing: it takes outcomes, and exposes its effects, its pending waits and its mailbox.
 */
import { copyKnown, normalize } from '../../actors/codec/codec.js'
import type { ErrorValue } from '../../actors/errors/errors.js'
import { errorOf } from '../../actors/errors/wire-error.js'
import type { ActorEvent } from '../../actors/model/command.js'
import type { Effect } from '../../actors/model/logic.js'
import { Reference } from '../../actors/model/reference.js'
import { Join, type JoinRequest } from './join.js'
import type { Claim, Mailbox } from './mailbox.js'
import type { Outcome, Recorded, Rules } from './recorded-steps.js'
import { type Request, StepMaker, WorkflowMistake } from './steps.js'
import type { Step, StepRequest } from './types.js'
import { type Progress, resume, type Settled, STOPPED, Unwinding } from './unwinding.js'

/** How a step runs: as a task of the workflow, as one or several root actors, or as a child with or without clean-up code. */
export type ActorKind = 'task' | 'start' | 'each start' | 'child' | 'cancellable child'

export interface BodyDefinition {
  readonly run: (steps: object, input: unknown) => Generator<StepRequest, unknown, unknown>
  readonly actors: ReadonlyMap<string, ActorKind>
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

/** A sequence of steps that runs by itself: the body, or a branch of an `all` or a `race`. */
interface Branch {
  readonly steps: Step<unknown>
  /** Whether it is a single step, without code of the workflow. */
  readonly isPlain: boolean
  readonly ended: (result: Settled, claims: readonly Claim[]) => void
  /** What the branch is waiting for. */
  waits: Waiting | Join<Branch> | undefined
  /** The events within the result of its last step, until code of the workflow gets that result. */
  claims: readonly Claim[]
  /** Set when the branch is stopped: a turn scheduled before that is skipped. */
  isStopping: boolean
  /** Set once its generators were asked to end. */
  unwinding: Unwinding | undefined
  /** The error of a clean-up that it has waited for, until its code gets that error. */
  cleanUpFailure: Settled | undefined
}

interface Waiting {
  readonly id: string
  readonly branch: Branch
  /** The event types of a `receive`. */
  readonly types?: readonly string[]
  /** For a `receive` with `timeoutMs: 0`. */
  readonly isPoll?: boolean
  readonly timer?: Effect | undefined
  /** For the call of an actor. */
  readonly kind?: ActorKind | undefined
  /** For an actor: whether to wait until it has ended after it was cancelled. */
  readonly endsLate?: boolean
  /** Whether it was cancelled. */
  isEnding?: boolean
}

interface Turn {
  readonly branch: Branch
  readonly how: Settled | 'stop'
  /** Whether the branch was already stopping. */
  readonly wasStopping: boolean
}

/** Which event completed a wait by itself; the other ways to complete it are then cancelled. */
type EndedBy = 'result' | 'timer' | 'nothing'

const BEGIN: Settled = { ok: true, value: undefined }
const NO_CLAIMS: readonly Claim[] = []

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
  readonly #maker = new StepMaker()
  /** Pending waits by id, in the order in which they began. */
  readonly #waiting = new Map<string, Waiting>()
  /** The pending `receive`s for each type, in the same order. */
  #receivers: Map<string, Set<Waiting>> | undefined
  #polls: Set<Waiting> | undefined
  /** How often each name was used: the second `charge` gets the id `charge.2`. */
  readonly #uses = new Map<string, number>()
  readonly #turns: Turn[] = []
  #turnsTaken = 0
  readonly #main: Branch
  /** Branches that were stopped and have not ended. */
  #stopping: Set<Branch> | undefined
  #rules: Rules = 1
  #at = 0
  /** Set during a replay, whose effects were carried out before and whose events have left the mailbox already. */
  #replayed: Recorded | undefined
  #effects: Effect[] = []
  #outcomes: Outcome[] = []
  #result: Settled | undefined
  #next: { readonly input: unknown } | undefined

  constructor({ run, actors }: BodyDefinition, { input, context, key, mailbox, patched }: BodyStart) {
    this.#actors = actors
    this.mailbox = mailbox
    this.context = context
    const steps = run(this.#stepsOf(key, patched), input)
    if (typeof steps?.next !== 'function')
      throw new WorkflowMistake(
        `run: expected a generator function (*run), found a function that returns ${typeof steps}`,
      )
    this.#main = this.#branch(steps, false, result => {
      this.#result = result
    })
  }

  /** The result of the body; undefined while it runs. */
  get result(): Settled | undefined {
    return this.#result
  }

  /** The input of the next run, when the body has called `continueAsNew`. */
  get next(): { readonly input: unknown } | undefined {
    return this.#result === undefined ? this.#next : undefined
  }

  /** Pending waits, in the order in which they began. */
  get waiting(): readonly Pick<Waiting, 'id' | 'types'>[] {
    return [...this.#waiting.values()]
  }

  /** Ids of the pending waits whose actors were asked to end. Always empty under the rules of format 1. */
  get ending(): readonly string[] {
    if (this.#rules === 1 || !this.isCleaningUp) return []
    return [...this.#waiting.values()].filter(({ isEnding }) => isEnding).map(({ id }) => id)
  }

  /** Whether a branch, or the whole body, was stopped and has not ended yet. */
  get isCleaningUp(): boolean {
    return (this.#stopping?.size ?? 0) > 0
  }

  /** Whether an event in the mailbox has a receiver. */
  get hasBacklog(): boolean {
    return this.#receivers !== undefined && this.mailbox.has(this.#receiverOf)
  }

  /** The number of effects since the last `takeEffects`. */
  get effectCount(): number {
    return this.#effects.length
  }

  /** Begins an entry, and in the first one the body. Like the methods that follow, it returns when all branches wait. */
  open(at: number, rules: Rules): void {
    this.#at = at
    this.#turnsTaken = 0
    const isChange = rules !== this.#rules
    this.#rules = rules
    if (isChange) for (const branch of [...(this.#stopping ?? [])]) this.#stopIfEscaped(branch)
    this.#run()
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
    this.#settle({ id, output: claim?.event }, 'timer')
  }

  cancel(): void {
    this.#settle({ id: CANCELLED, output: undefined }, 'nothing')
  }

  /** Passes the oldest event that has a receiver to the `receive` that began first. Returns whether there was one. */
  deliver(): boolean {
    const claim = this.#receivers && this.mailbox.claim(this.#receiverOf)
    if (claim !== undefined) this.#settle({ id: claim.id, output: claim.event }, 'nothing')
    return claim !== undefined
  }

  /** Ends the oldest `receive` that does not wait. Returns whether there was one. */
  endPoll(): boolean {
    const [poll] = this.#polls ?? []
    if (poll !== undefined) this.#settle({ id: poll.id, output: undefined }, 'nothing')
    return poll !== undefined
  }

  /** Repeats an entry. Returns the id of the first outcome that no step waits for, if any. */
  replay(recorded: Recorded): string | undefined {
    const { at, rules, outcomes } = recorded
    this.#replayed = recorded
    this.#maker.isReplay = true
    this.open(at, rules)
    // Under the rules of format 1, a `receive` takes one of the further outcomes when it begins.
    for (const outcome of rules > 1 ? outcomes : outcomes.slice(0, 1))
      if (outcome.id !== BEGINNING && !this.#settle(outcome, 'nothing')) return outcome.id
    this.#replayed = undefined
    this.#maker.isReplay = false
    return undefined
  }

  /** The effects since the last call. */
  takeEffects(): readonly Effect[] {
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  /** The outcomes consumed since the last call. Replayed in this order, they lead to the same state. */
  takeOutcomes(): readonly Outcome[] {
    const outcomes = this.#outcomes
    this.#outcomes = []
    return outcomes
  }

  /** Returns whether something waited for the outcome. */
  #settle(outcome: Outcome, by: EndedBy): boolean {
    const waiting = this.#waiting.get(outcome.id)
    if (waiting === undefined && outcome.id !== CANCELLED) return false
    if (this.#replayed === undefined) this.#outcomes.push(outcome)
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
      if ('error' in outcome && this.#rules > 1) branch.cleanUpFailure = failureOf(outcome.error)
      return this.#turn(branch, 'stop')
    }
    if ('error' in outcome) return this.#turn(branch, failureOf(outcome.error))
    const event = types && (outcome.output as ActorEvent | undefined)
    if (event !== undefined) branch.claims = [{ id, event }]
    if (this.#rules === 1) this.#consume(branch.claims)
    // A copy, since the body may change the value. In a replay no other code has a reference to a result.
    const value = this.#replayed === undefined ? copyKnown(outcome.output) : outcome.output
    this.#turn(branch, { ok: true, value })
  }

  #run(): void {
    for (let turn = 0; turn < this.#turns.length && this.#next === undefined; turn++) {
      if (this.#turnsTaken++ > TURNS_MAX)
        throw new WorkflowMistake(
          `the workflow took more than ${TURNS_MAX} steps without waiting for an activity, a timer or an event: check it for an endless loop`,
        )
      const { branch, how, wasStopping } = this.#turns[turn]!
      if (wasStopping === branch.isStopping) this.#proceed(branch, how)
    }
    this.#turns.length = 0
  }

  #proceed(branch: Branch, how: Settled | 'stop'): void {
    if (how !== 'stop' && !how.ok) branch.cleanUpFailure = undefined
    if (!branch.isPlain) {
      if (this.#rules > 1) this.#consume(branch.claims)
      branch.claims = NO_CLAIMS
    }
    const progress = this.#resume(branch, how)
    if ('request' in progress) {
      this.#maker.assertAllTaken()
      return this.#begin(branch, progress.request as Request)
    }
    this.#maker.assertAllTaken(progress.ok ? undefined : progress.error)
    this.#stopping?.delete(branch)
    branch.ended(progress, branch.claims)
  }

  #resume(branch: Branch, how: Settled | 'stop'): Progress {
    const { steps, unwinding, cleanUpFailure } = branch
    if (how !== 'stop')
      return unwinding !== undefined && this.#rules > 1 ? unwinding.resume(how) : resume(steps, how)
    branch.cleanUpFailure = undefined
    if (branch.isPlain) return cleanUpFailure ?? { ok: true, value: STOPPED }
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
        return this.#join(branch, request)
      case 'continueAsNew':
        for (const waiting of [...this.#waiting.values()]) this.#leave(waiting, 'nothing')
        this.#next = { input: request.input }
        if (this.#main.isStopping) this.#stopBody()
        return
      default:
        throw new WorkflowMistake(
          'the workflow yielded a value that is not a step: write yield* (with the asterisk) before each step',
        )
    }
  }

  #call(branch: Branch, name: string, input: unknown): void {
    const id = this.#idOf(name)
    const copy = stored(`the input of '${id}'`, input)
    const kind = this.#actors.get(name)
    this.#do(
      kind === 'task' || kind === 'start' || kind === 'each start'
        ? { type: 'invoke', id, src: name, input: copy }
        : { type: 'spawn', id, src: name, input: copy, syncSnapshot: false },
    )
    const starts = kind === 'start' ? [input] : kind === 'each start' && Array.isArray(input) ? input : []
    this.#wait({ id, branch, kind, endsLate: kind === 'cancellable child' || starts.some(isWaitedFor) })
  }

  #sleep(branch: Branch, until: number | Date): void {
    const delayMs = typeof until === 'number' ? until : until.getTime() - this.#at
    const id = this.#idOf('sleep')
    this.#wait({ id, branch, timer: this.#setTimer(id, delayMs) })
  }

  #receive(branch: Branch, types: readonly string[], timeoutMs: number | undefined): void {
    const id = this.#idOf('receive')
    const isPoll = timeoutMs === 0
    const early = this.#rules === 1 ? this.#earlyOutcome(id, types, isPoll) : undefined
    if (early !== undefined) {
      if (this.#replayed === undefined) this.#outcomes.push(early)
      return this.#pass(early, { id, branch, types })
    }
    const timer = timeoutMs === undefined || isPoll ? undefined : this.#setTimer(id, timeoutMs)
    const waiting: Waiting = { id, branch, types, isPoll, timer }
    this.#wait(waiting)
    this.#receivers ??= new Map()
    for (const type of types) this.#receivers.set(type, (this.#receivers.get(type) ?? new Set()).add(waiting))
    if (isPoll) this.#polls = (this.#polls ?? new Set<Waiting>()).add(waiting)
  }

  /** Under the rules of format 1, a `receive` takes an event from the mailbox as soon as it begins. */
  #earlyOutcome(id: string, types: readonly string[], isPoll: boolean): Outcome | undefined {
    if (this.#replayed !== undefined) return this.#replayed.outcomes.find(outcome => outcome.id === id)
    const claim = this.mailbox.claim(type => (types.includes(type) ? id : undefined))
    return claim !== undefined || isPoll ? { id, output: claim?.event } : undefined
  }

  readonly #receiverOf = (type: string): string | undefined => {
    const [first] = this.#receivers?.get(type) ?? []
    return first?.id
  }

  #join(branch: Branch, request: JoinRequest): void {
    const join = new Join<Branch>(request, {
      begin: (steps, isPlain, ended) => this.#branch(steps, isPlain, ended),
      stop: other => this.#stop(other),
      release: claims => this.#release(claims),
      ended: (result, claims, cleanUpFailure) => {
        branch.waits = undefined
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

  /** A new branch, which begins in its turn. */
  #branch(steps: Step<unknown>, isPlain: boolean, ended: Branch['ended']): Branch {
    const branch: Branch = {
      steps,
      isPlain,
      ended,
      waits: undefined,
      claims: NO_CLAIMS,
      isStopping: false,
      unwinding: undefined,
      cleanUpFailure: undefined,
    }
    this.#turn(branch, BEGIN)
    return branch
  }

  /** A cancelled workflow does not continue as new. */
  #stopBody(): void {
    if (this.#next === undefined) return this.#stop(this.#main)
    if (this.#rules > 1) this.#result = { ok: true, value: STOPPED }
  }

  /**
   * Stops what a branch waits for. Its `finally` blocks run and may have steps of their own, which a second stop does not
   * interrupt.
   */
  #stop(branch: Branch): void {
    if (branch.isStopping || (branch === this.#main && this.#result !== undefined)) return
    branch.isStopping = true
    this.#stopping = (this.#stopping ?? new Set<Branch>()).add(branch)
    this.#release(branch.claims)
    branch.claims = NO_CLAIMS
    const { waits } = branch
    if (waits instanceof Join) return waits.stop()
    if (waits?.endsLate === true && (waits.kind === 'start' || this.#rules > 1)) {
      waits.isEnding = true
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
    this.#turns.push({ branch, how, wasStopping: branch.isStopping })
  }

  #wait(waiting: Waiting): void {
    waiting.branch.waits = waiting
    this.#waiting.set(waiting.id, waiting)
  }

  #leave(waiting: Waiting, by: EndedBy): void {
    const { id, branch, types, timer, kind } = waiting
    this.#waiting.delete(id)
    branch.waits = undefined
    if (types !== undefined) {
      for (const type of types) this.#receivers!.get(type)!.delete(waiting)
      this.#polls?.delete(waiting)
    }
    if (timer !== undefined && by !== 'timer') this.#cancelTimer(id, timer)
    if (kind !== undefined && by !== 'result') this.#do({ type: 'stop', id })
  }

  #setTimer(id: string, delayMs: number): Effect {
    const timer: Effect = { type: 'timer', id, delayMs, event: { type: id } }
    this.#do(timer)
    return timer
  }

  /** A timer of this entry is not set at all, so that processing a backlog causes no effects. */
  #cancelTimer(id: string, timer: Effect): void {
    const index = this.#rules > 1 ? this.#effects.lastIndexOf(timer) : -1
    if (index === -1) this.#do({ type: 'cancel', id })
    else this.#effects.splice(index, 1)
  }

  #do(effect: Effect): void {
    if (this.#replayed === undefined) this.#effects.push(effect)
  }

  #idOf(name: string): string {
    const uses = (this.#uses.get(name) ?? 0) + 1
    this.#uses.set(name, uses)
    return uses === 1 ? name : `${name}.${uses}`
  }

  #stepsOf(key: string, patched: BodyStart['patched']): object {
    const maker = this.#maker
    const calls = [...this.#actors.keys()].map(name => [
      name,
      (input: unknown) => maker.make(name, { kind: 'call', name, input }),
    ])
    return {
      ...Object.fromEntries(calls),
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
    }
  }
}

function failureOf(error: ErrorValue): Settled {
  return { ok: false, error: errorOf(error) }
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
