/**
 * A workflow as ActorLogic. Its state is data: the recorded outcomes, the context that clients see, and events not received
 * yet. The body in memory is a cache that belongs to one state, since a step may be discarded. Where it is missing, the
 * body is restored by replaying the outcomes.
 *
 * Invariant: a workflow whose code asks for other steps than those recorded does not continue. The step fails with an error
 * that names both.
 */
import { decodeToken } from '../../actors/address.js'
import * as codec from '../../actors/codec.js'
import type { ActorEvent } from '../../actors/command.js'
import type { ErrorValue } from '../../actors/errors.js'
import type {
  ActorLogic,
  ActorSnapshot,
  ActorStatus,
  Source,
  Step,
  StepContext,
  Stimulus,
} from '../../actors/logic.js'
import { runDeterministically } from '../deterministic-window.js'
import { seedAfter } from '../random.js'
import { isReservedType } from '../reserved-events.js'
import { Body, type BodyDefinition, CANCELLED, STOPPED } from './body.js'
import { type Outcome, RecordedSteps } from './recorded-steps.js'
import { WorkflowMistake } from './steps.js'
import {
  readWorkflowState,
  type SeenWorkflow,
  WorkflowSnapshot,
  writeWorkflowState,
} from './stored-workflow.js'

export interface WorkflowState {
  readonly recorded: RecordedSteps
  readonly seen: SeenWorkflow
}

export interface WorkflowDefinition extends Pick<BodyDefinition, 'run'> {
  readonly sources: ReadonlyMap<string, Source>
  /** The initial context. */
  readonly context: unknown
}

/** Maximum number of events kept until the body receives them. */
const EVENTS_MAX = 1_000
/** Maximum number of restarts by `continueAsNew` in one step, to stop workflows that never wait. */
const BEGINNINGS_MAX = 100

const NONE_FOUND: ReadonlyMap<string, Outcome> = new Map()

/** The start is recorded as an outcome with this empty id, with the input as output. */
const BEGINNING = ''

interface Running {
  readonly body: Body
  /** Code changes that the body asked for and runs with, not recorded yet. */
  readonly patches: string[]
  /** Whether to adopt a code change that the body asks for the first time. */
  adoptsChange: (change: string) => boolean
}

export class WorkflowActorLogic implements ActorLogic<WorkflowState> {
  readonly #definition: WorkflowDefinition
  readonly #body: BodyDefinition
  readonly #bodies = new WeakMap<WorkflowState, Running>()

  constructor(definition: WorkflowDefinition) {
    this.#definition = definition
    const kinds = [...definition.sources].map(
      ([name, { kind }]) => [name, kind === 'child' || kind === 'start' ? kind : 'task'] as const,
    )
    this.#body = { run: definition.run, actors: new Map(kinds) }
  }

  initial(input: unknown, context: StepContext): Step<WorkflowState> {
    return this.#begin(input, [], context)
  }

  /** Begins with events that an older version has not received. */
  restart(input: unknown, events: readonly ActorEvent[], context: StepContext): Step<WorkflowState> {
    return this.#begin(input, events, context)
  }

  step(state: WorkflowState, stimulus: Stimulus, context: StepContext): Step<WorkflowState> {
    const { seen } = state
    const event = eventIn(stimulus, seen)
    const isReserved = event !== undefined && isReservedType(event.type)
    if (seen.status !== 'active' || isReserved) return { state, effects: [], handled: false }
    if (stimulus.type === 'fatal')
      return { state: endedIn(stimulus.error, state), effects: [], handled: true }
    if (event !== undefined && !this.#receives(state, event, context)) return this.#kept(state, event)
    return this.#proceed(state, context, body => {
      if (event === undefined) settle(body, stimulus)
      else body.take(event)
    })
  }

  /** Stops the body's steps like those that lose a race: `finally` blocks run completely. */
  cancel(state: WorkflowState, context: StepContext): Step<WorkflowState> {
    if (state.seen.status !== 'active') return { state, effects: [], handled: false }
    return this.#proceed(state, context, body => body.settle({ id: CANCELLED, output: undefined }))
  }

  #proceed(state: WorkflowState, context: StepContext, give: (body: Body) => void): Step<WorkflowState> {
    const running = this.#bodies.get(state) ?? this.#runAgain(state, context)
    // The body continues and then belongs to the next state.
    this.#bodies.delete(state)
    running.adoptsChange = change => adoptsChange(change, context)
    return runDeterministically(context, () => {
      give(running.body)
      running.body.run(context.at)
      return this.#after(running, state.recorded, context)
    })
  }

  /**
   * Whether the body waits for the event. The body is asked, not the stored state: changed code may wait for other types.
   * @throws WorkflowMistake when the workflow waited for the event and its code no longer does
   */
  #receives(state: WorkflowState, { type }: ActorEvent, context: StepContext): boolean {
    const wasAwaited = state.seen.receives.includes(type)
    if (state.seen.receives.length === 0) return false
    try {
      const running = this.#bodies.get(state) ?? this.#runAgain(state, context)
      this.#bodies.set(state, running)
      const isAwaited = running.body.waiting.some(one => one.types?.includes(type))
      if (wasAwaited && !isAwaited) throw changed(`receive ${type}`, running.body)
      return isAwaited
    } catch (error) {
      // An early event is kept even while the code is wrong.
      if (wasAwaited) throw error
      return false
    }
  }

  /** Keeps an event that the body is not waiting for. */
  #kept(state: WorkflowState, event: ActorEvent): Step<WorkflowState> {
    const { recorded, seen } = state
    if (seen.events.length >= EVENTS_MAX)
      throw new Error(
        `${EVENTS_MAX} events wait to be received already: the workflow does not ask for '${event.type}'`,
      )
    const next = { recorded, seen: { ...seen, events: [...seen.events, event] } }
    const running = this.#bodies.get(state)
    if (running !== undefined) {
      this.#bodies.delete(state)
      running.body.take(event)
      this.#bodies.set(next, running)
    }
    return { state: next, effects: [], handled: true }
  }

  #begin(
    input: unknown,
    events: readonly ActorEvent[],
    context: StepContext,
    beginning = 1,
  ): Step<WorkflowState> {
    if (beginning > BEGINNINGS_MAX)
      throw new WorkflowMistake(`continueAsNew ${BEGINNINGS_MAX} times without a step that waits in between`)
    // In a replay, the random numbers of each restart begin with the first.
    const own = { ...context, seed: seedAfter(context.seed, beginning - 1) }
    return runDeterministically(own, () => {
      const running = this.#newBody(input, events, context, change => adoptsChange(change, context))
      running.body.run(context.at)
      return this.#after(running, RecordedSteps.none(), own, { input, number: beginning })
    })
  }

  /** The next state and the effects, after the body has run until all its branches wait. */
  #after(
    running: Running,
    before: RecordedSteps,
    context: StepContext,
    begun?: { readonly input: unknown; readonly number: number },
  ): Step<WorkflowState> {
    const { body, patches } = running
    const effects = body.takeEffects()
    if (body.next !== undefined) {
      const next = this.#begin(body.next.input, body.events, context, (begun?.number ?? 1) + 1)
      return { ...next, effects: [...effects, ...next.effects] }
    }
    const { at, seed } = context
    const first: readonly Outcome[] = begun === undefined ? [] : [{ id: BEGINNING, output: begun.input }]
    const recorded = before.with({
      at,
      seed,
      outcomes: [...first, ...body.takeOutcomes()],
      patches: patches.splice(0),
    })
    const state = { recorded, seen: seenOf(body) }
    if (body.result === undefined) this.#bodies.set(state, running)
    return { state, effects, handled: true, ...(body.result?.ok === false && { thrown: body.result.error }) }
  }

  #newBody(
    input: unknown,
    events: readonly ActorEvent[],
    { self }: Pick<StepContext, 'self'>,
    adoptsChange: Running['adoptsChange'],
  ): Running {
    const decided = new Map<string, boolean>()
    const patched = (change: string): boolean => {
      const known = decided.get(change)
      if (known !== undefined) return known
      const isSo = running.adoptsChange(change)
      decided.set(change, isSo)
      if (isSo) running.patches.push(change)
      return isSo
    }
    const start = {
      input: codec.normalise(input),
      events,
      key: decodeToken(self.slice(self.lastIndexOf('/') + 1)),
      context: codec.normalise(this.#definition.context),
      patched,
    }
    const running: Running = { body: new Body(this.#body, start), patches: [], adoptsChange }
    return running
  }

  /** Restores the body by a replay. @throws WorkflowMistake when the code asks for other steps than those recorded */
  #runAgain({ recorded, seen }: WorkflowState, context: StepContext): Running {
    const groups = recorded.read()
    const patches = new Set(groups.flatMap(one => one.patches))
    const { output: input } = groups[0]!.outcomes[0] as { readonly output: unknown }
    const running = this.#newBody(input, seen.events, context, change => patches.has(change))
    const { body } = running
    for (const { at, seed, outcomes } of groups) {
      const [first, ...found] = outcomes as [Outcome, ...Outcome[]]
      runDeterministically({ at, seed }, () => {
        if (first.id !== BEGINNING && !body.settle(first, 'replay')) throw changed(first.id, body)
        body.run(at, found.length === 0 ? NONE_FOUND : new Map(found.map(one => [one.id, one])))
      })
    }
    const waits = body.waiting.map(one => one.id)
    const missing = seen.waits.find((id, index) => id !== waits[index])
    if (missing !== undefined || waits.length > seen.waits.length)
      throw changed(missing ?? 'nothing more', body)
    // These effects were carried out before.
    body.takeEffects()
    body.takeOutcomes()
    running.patches.length = 0
    return running
  }

  status({ seen }: WorkflowState): ActorStatus {
    return seen.status
  }

  encode({ recorded, seen }: WorkflowState): Uint8Array {
    return writeWorkflowState(recorded.bytes, seen)
  }

  decode(bytes: Uint8Array): WorkflowState {
    const { recorded, seen } = readWorkflowState(bytes)
    return { recorded: RecordedSteps.of(recorded), seen }
  }

  snapshot({ seen }: WorkflowState): ActorSnapshot {
    return new WorkflowSnapshot(seen)
  }

  source(src: string): Source | undefined {
    return this.#definition.sources.get(src)
  }

  canonical({ recorded, seen }: WorkflowState): unknown {
    return [recorded.bytes, seen]
  }
}

/** The external event of a stimulus, sent directly or after a delay. Undefined for results of the workflow's own steps. */
function eventIn(stimulus: Stimulus, { waits }: SeenWorkflow): ActorEvent | undefined {
  if (stimulus.type === 'event') return stimulus.event
  return stimulus.type === 'timer' && !waits.includes(stimulus.id) ? stimulus.event : undefined
}

/** Children of workflows do not report snapshots, so there are none. */
function settle(body: Body, stimulus: Stimulus): void {
  if (stimulus.type === 'timer') body.settle({ id: stimulus.id, output: undefined }, 'timer')
  if (stimulus.type === 'done') body.settle({ id: stimulus.id, output: stimulus.output }, 'result')
  if (stimulus.type === 'error') body.settle({ id: stimulus.id, error: stimulus.error }, 'result')
}

function seenOf(body: Body): SeenWorkflow {
  const { waiting, events, result } = body
  const isStopped = result?.ok === true && result.value === STOPPED
  return {
    status: result === undefined ? 'active' : isStopped ? 'stopped' : result.ok ? 'done' : 'error',
    waits: waiting.map(one => one.id),
    receives: [...new Set(waiting.flatMap(one => one.types ?? []))],
    context: codec.normalise(body.context),
    events: result === undefined ? events : [],
    ...(result?.ok === true && !isStopped && { output: codec.normalise(result.value) }),
    ...(result?.ok === false && { error: codec.toErrorValue(result.error) }),
  }
}

/** Ends the workflow without running its body; the engine cancels what it has started. */
function endedIn(error: ErrorValue, { recorded, seen }: WorkflowState): WorkflowState {
  return { recorded, seen: { ...seen, status: 'error', waits: [], receives: [], events: [], error } }
}

function changed(recorded: string, body: Body): WorkflowMistake {
  const waits =
    body.waiting.map(({ id, types = [] }) => `'${[id, ...types].join(' ')}'`).join(', ') ||
    'nothing: it has ended'
  return new WorkflowMistake(
    `the code has changed under a workflow that runs: recorded is '${recorded}' next, and the body waits for ${waits}. ` +
      "Guard the change by patched('…'), or give the new code a version of its own and list the old under 'previous'",
    body.result?.ok === false ? { cause: body.result.error } : {},
  )
}

/** Outside the engine, every code change is adopted. */
function adoptsChange(change: string, { formats }: StepContext): boolean {
  return formats === undefined || formats.adoptsChange(change)
}
