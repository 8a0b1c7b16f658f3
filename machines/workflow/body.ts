/**
 * The body of a workflow in memory: its generator and, for each `all` and `race`, the generators of its branches.
 *
 * Deterministic: branches continue in the order in which their results arrive, so that the same outcomes in the same order
 * lead to the same state. Does not store anything: it receives outcomes and provides its effects, its pending waits and the
 * events it has consumed.
 */
import { copyKnown, normalise } from '../../actors/codec.js'
import type { ActorEvent } from '../../actors/command.js'
import type { Effect } from '../../actors/effect.js'
import { Reference } from '../../actors/reference.js'
import { errorOf } from '../../actors/restored-error.js'
import type { Outcome } from './recorded-steps.js'
import { type Request, StepMaker, WorkflowMistake } from './steps.js'
import type { Step, StepRequest } from './types.js'

export interface BodyDefinition {
  readonly run: (steps: object, input: unknown) => Generator<StepRequest, unknown, unknown>
  /** For each name, whether it is a child actor, a root actor to start, or a task of the workflow itself. */
  readonly actors: ReadonlyMap<string, 'child' | 'start' | 'task'>
}

export interface BodyStart {
  readonly input: unknown
  /** The workflow's context, which the body may change. */
  readonly context: unknown
  readonly key: string
  /** Events that arrived before a `receive` for them, oldest first. */
  readonly events: readonly ActorEvent[]
  /** Whether the workflow runs with a change of its code. */
  patched(change: string): boolean
}

type Settled =
  | { readonly ok: true; readonly value: unknown }
  | { readonly ok: false; readonly error: unknown }

/** A sequence of steps that runs by itself: the body, or a branch of an `all` or a `race`. */
interface Branch {
  readonly steps: Step<unknown>
  readonly ended: (result: Settled) => void
  /** What the branch is waiting for. */
  waits: Waiting | Join | undefined
  /** Set when the branch is stopped: a turn scheduled before that is skipped. */
  isStopping: boolean
}

interface Waiting {
  readonly id: string
  readonly branch: Branch
  /** The event types of a `receive`. */
  readonly types?: readonly string[]
  readonly hasTimer: boolean
  readonly isInvoked: boolean
  /** For a started actor: whether to wait until it has ended after it was cancelled. */
  readonly endsLate?: boolean
  /** Whether it was cancelled. */
  isEnding?: boolean
}

interface Join {
  /** Stops all branches. The branch that waits for them continues when they have ended. */
  stop(): void
}

type Resumption = Settled | 'stop'

interface Turn {
  readonly branch: Branch
  readonly how: Resumption
  /** Whether the branch was already stopping. */
  readonly wasStopping: boolean
}

/** Which event completed a wait by itself; the other ways to complete it are then cancelled. */
type EndedBy = 'result' | 'timer' | 'event' | 'nothing' | 'replay'

const BEGIN: Settled = { ok: true, value: undefined }

/** The id of the outcome that records a cancellation of the workflow. No step can have this id. */
export const CANCELLED = '\0cancelled'

/** The result of a cancelled workflow, unless its body returns a value. */
export const STOPPED = Symbol('stopped')

/** Maximum number of branch turns in one entry; each begins or ends a step. */
const TURNS_MAX = 100_000

export class Body {
  readonly context: unknown
  readonly #actors: BodyDefinition['actors']
  readonly #maker = new StepMaker()
  /** Pending waits by id, in the order in which they began. */
  readonly #waiting = new Map<string, Waiting>()
  /** How often each name was used: the second `charge` gets the id `charge.2`. */
  readonly #uses = new Map<string, number>()
  readonly #turns: Turn[] = []
  readonly #main: Branch
  #events: readonly ActorEvent[]
  #at = 0
  /** During a replay: events that a `receive` found already waiting, by the id of the step. */
  #again: ReadonlyMap<string, Outcome> | undefined
  #effects: Effect[] = []
  #outcomes: Outcome[] = []
  #result: Settled | undefined
  #next: { readonly input: unknown } | undefined

  constructor({ run, actors }: BodyDefinition, { input, context, key, events, patched }: BodyStart) {
    this.#actors = actors
    this.#events = events
    this.context = context
    const steps = run(this.#stepsOf(key, patched), input)
    if (typeof steps?.next !== 'function')
      throw new WorkflowMistake(
        `run: expected a generator function (*run), found one that gives ${typeof steps}`,
      )
    const ended = (result: Settled) => {
      this.#result = result
    }
    this.#main = { steps, ended, waits: undefined, isStopping: false }
    this.#turn(this.#main, BEGIN)
  }

  /** The result of the body; undefined while it runs. */
  get result(): Settled | undefined {
    return this.#result
  }

  /** The input of the next run, when the body has called `continueAsNew`. */
  get next(): { readonly input: unknown } | undefined {
    return this.#next
  }

  /** Events that are not received yet. */
  get events(): readonly ActorEvent[] {
    return this.#events
  }

  /** Pending waits, in the order in which they began. */
  get waiting(): readonly Pick<Waiting, 'id' | 'types'>[] {
    return [...this.#waiting.values()]
  }

  /**
   * Starts the body, or continues it after `settle` and `take`, until all its branches wait.
   * @param again set in a replay, whose effects were carried out before: the events that were already waiting then
   */
  run(at: number, again?: ReadonlyMap<string, Outcome>): void {
    this.#at = at
    this.#again = again
    this.#maker.isReplay = again !== undefined
    for (let turn = 0; turn < this.#turns.length && this.#next === undefined; turn++) {
      if (turn > TURNS_MAX)
        throw new WorkflowMistake(
          `more than ${TURNS_MAX} steps that wait for nothing: it would never come to an end`,
        )
      const { branch, how, wasStopping } = this.#turns[turn]!
      if (wasStopping === branch.isStopping) this.#proceed(branch, how)
    }
    this.#turns.length = 0
    this.#again = undefined
  }

  /** Passes an outcome to the step that waits for it. Returns whether there was one. */
  settle(outcome: Outcome, by: EndedBy = 'nothing'): boolean {
    if (outcome.id === CANCELLED) {
      this.#outcomes.push(outcome)
      this.#stop(this.#main)
      return true
    }
    const waiting = this.#waiting.get(outcome.id)
    if (waiting === undefined) return false
    if (by !== 'replay') this.#outcomes.push(outcome)
    this.#leave(waiting, by)
    // A copy, since the body may change the value.
    if (waiting.isEnding === true) this.#turn(waiting.branch, 'stop')
    else if ('error' in outcome) this.#turn(waiting.branch, { ok: false, error: errorOf(outcome.error) })
    else {
      // In a replay no other code has a reference to the value.
      const value = by === 'replay' ? outcome.output : copyKnown(outcome.output)
      this.#turn(waiting.branch, { ok: true, value })
    }
    return true
  }

  /** Passes an external event to a `receive`, or keeps it until one asks for it. */
  take(event: ActorEvent): void {
    for (const { id, types } of this.#waiting.values())
      if (types?.includes(event.type)) {
        this.settle({ id, output: event }, 'event')
        return
      }
    this.#events = [...this.#events, event]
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

  #proceed(branch: Branch, how: Resumption): void {
    let next: IteratorResult<StepRequest, unknown>
    try {
      next = how === 'stop' ? branch.steps.return(STOPPED) : resumed(branch.steps, how)
    } catch (error) {
      if (error instanceof WorkflowMistake) throw error
      this.#maker.assertAllTaken(error)
      return branch.ended({ ok: false, error })
    }
    this.#maker.assertAllTaken()
    if (next.done === true) branch.ended({ ok: true, value: next.value })
    else this.#begin(branch, next.value as Request)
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
        return
      default:
        throw new WorkflowMistake(
          'the body yielded something that is not a step: write yield* (with the asterisk) before a step',
        )
    }
  }

  #call(branch: Branch, name: string, input: unknown): void {
    const id = this.#idOf(name)
    const given = stored(`the input of '${id}'`, input)
    const kind = this.#actors.get(name)
    this.#do(
      kind === 'child'
        ? { type: 'spawn', id, src: name, input: given, syncSnapshot: false }
        : { type: 'invoke', id, src: name, input: given },
    )
    const endsLate = kind === 'start' && isWaitedFor(input)
    this.#wait({ id, branch, hasTimer: false, isInvoked: true, endsLate })
  }

  #sleep(branch: Branch, until: number | Date): void {
    const delayMs = typeof until === 'number' ? until : until.getTime() - this.#at
    const id = this.#idOf('sleep')
    this.#do({ type: 'timer', id, delayMs, event: { type: id } })
    this.#wait({ id, branch, hasTimer: true, isInvoked: false })
  }

  #receive(branch: Branch, types: readonly string[], timeoutMs: number | undefined): void {
    const id = this.#idOf('receive')
    const hasTimer = timeoutMs !== undefined && timeoutMs > 0
    this.#wait({ id, branch, types, hasTimer, isInvoked: false })
    const again = this.#again?.get(id) as { readonly output: ActorEvent | undefined } | undefined
    const found =
      this.#again === undefined ? this.#events.find(event => types.includes(event.type)) : again?.output
    if (found === undefined && again === undefined && (timeoutMs !== 0 || this.#again !== undefined)) {
      if (hasTimer) this.#do({ type: 'timer', id, delayMs: timeoutMs, event: { type: id } })
      return
    }
    if (this.#again === undefined) this.#events = this.#events.filter(event => event !== found)
    this.#outcomes.push({ id, output: found })
    this.#waiting.delete(id)
    branch.waits = undefined
    this.#turn(branch, { ok: true, value: copyKnown(found) })
  }

  /** Starts the branches in order, as many at once as allowed; completes when none is running. */
  #join(branch: Branch, request: Extract<Request, { kind: 'all' | 'allSettled' | 'race' }>): void {
    const { kind, steps, names, concurrency } = request
    const under = new Set<Branch>()
    const results: unknown[] = new Array(steps.length)
    let begun = 0
    let ended = 0
    let decided: Resumption | undefined = steps.length === 0 ? { ok: true, value: results } : undefined
    const proceed = () => {
      if (under.size > 0 || decided === undefined) return
      branch.waits = undefined
      this.#turn(branch, decided)
    }
    const decide = (result: Resumption) => {
      decided = result
      for (const other of under) this.#stop(other)
    }
    const begin = () => {
      const index = begun++
      const own: Branch = {
        steps: steps[index]!,
        waits: undefined,
        isStopping: false,
        ended: result => {
          under.delete(own)
          if (decided === undefined) {
            ended++
            if (kind === 'allSettled') results[index] = settledResult(result)
            else if (!result.ok) decide(result)
            else if (kind === 'race')
              decide({ ok: true, value: { first: names![index], value: result.value } })
            else results[index] = result.value
            if (decided === undefined && ended === steps.length) decided = { ok: true, value: results }
            else if (decided === undefined && begun < steps.length) begin()
          }
          proceed()
        },
      }
      under.add(own)
      this.#turn(own, BEGIN)
    }
    branch.waits = { stop: () => decide('stop') }
    while (begun < Math.min(concurrency, steps.length)) begin()
    proceed()
  }

  /**
   * Stops what a branch waits for. Its `finally` blocks run and may have steps of their own, which a second stop does not
   * interrupt.
   */
  #stop(branch: Branch): void {
    if (branch.isStopping) return
    branch.isStopping = true
    const { waits } = branch
    if (waits !== undefined && 'stop' in waits) return waits.stop()
    if (waits?.endsLate === true) {
      waits.isEnding = true
      return this.#do({ type: 'stop', id: waits.id, isAwaited: true })
    }
    if (waits !== undefined) this.#leave(waits, 'nothing')
    this.#turn(branch, 'stop')
  }

  #turn(branch: Branch, how: Resumption): void {
    this.#turns.push({ branch, how, wasStopping: branch.isStopping })
  }

  #wait(waiting: Waiting): void {
    waiting.branch.waits = waiting
    this.#waiting.set(waiting.id, waiting)
  }

  #leave({ id, branch, hasTimer, isInvoked }: Waiting, by: EndedBy): void {
    this.#waiting.delete(id)
    branch.waits = undefined
    if (by === 'replay') return
    if (hasTimer && by !== 'timer') this.#do({ type: 'cancel', id })
    if (isInvoked && by !== 'result') this.#do({ type: 'stop', id })
  }

  #do(effect: Effect): void {
    if (this.#again === undefined) this.#effects.push(effect)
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

function resumed(steps: Step<unknown>, how: Settled): IteratorResult<StepRequest, unknown> {
  return how.ok ? steps.next(how.value) : steps.throw(how.error)
}

/** Whether to wait for the end of a cancelled actor; see `starts`. */
function isWaitedFor(input: unknown): boolean {
  return ((input as { cancel?: unknown } | undefined)?.cancel ?? 'wait') === 'wait'
}

function settledResult(result: Settled): PromiseSettledResult<unknown> {
  return result.ok
    ? { status: 'fulfilled', value: result.value }
    : { status: 'rejected', reason: result.error }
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
    return normalise(value)
  } catch (cause) {
    throw new WorkflowMistake(`${what} cannot be stored: ${(cause as Error).message}`, { cause })
  }
}
