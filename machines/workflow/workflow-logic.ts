/**
 * A workflow as ActorLogic. Its state is data: the recorded outcomes, the context that clients see, and events not received
 * yet. The body in memory is a cache that belongs to one state, since a step may be discarded. Where it is missing, the
 * body is restored by replaying the outcomes.
 *
 * Invariant: a workflow whose code asks for other steps than those recorded does not continue. The step fails with an error
 * that names both. So does one that gives a step another input, unless its definition asks for a warning.
 */

import { inspect, types } from 'node:util'
import * as codec from '../../actors/codec/codec.js'
import {
  type ErrorValue,
  IdConflictError,
  NotAcceptedError,
  type PerdureError,
} from '../../actors/errors/errors.js'
import type { ActorEvent } from '../../actors/model/command.js'
import { type Capacity, FORMAT_OF, type FormatGate, mayUse } from '../../actors/model/formats.js'
import {
  type ActorLogic,
  type ActorSnapshot,
  type ActorStatus,
  type Effect,
  type EventStimulus,
  isCancellable,
  type LogLine,
  type ReplayProblem,
  type Source,
  type Step,
  type StepContext,
  type Stimulus,
} from '../../actors/model/logic.js'
import { VersionedMap } from '../../actors/util/versioned-map.js'
import { closeWindow, openWindow, runDeterministically } from '../common/deterministic-window.js'
import { seedAfter } from '../common/random.js'
import { isReservedType } from '../common/reserved-events.js'
import { type ActorKind, BEGINNING, Body, type BodyDefinition, type BodyStart, CANCELLED } from './body.js'
import type { StoredCall } from './calls.js'
import { LONG_LIST_ITEMS_MIN } from './long-list.js'
import { Mailbox, type MailboxData } from './mailbox.js'
import { idBytes } from './pending-waits.js'
import { recordedCalls } from './recorded-calls.js'
import { RecordedInputs } from './recorded-inputs.js'
import { type Outcome, type Recorded, RecordedSteps, type Rules } from './recorded-steps.js'
import { workflowReader } from './state-reader.js'
import { locatingForgotten, WorkflowMistake } from './steps.js'
import {
  keyOf,
  LONG_RECORDED_BYTES_MIN,
  namesIn,
  readWorkflowState,
  splitWorkflowState,
  WorkflowSnapshot,
  writeWorkflowState,
} from './stored-workflow.js'
import { type Settled, STOPPED } from './unwinding.js'
import type { WorkflowData } from './workflow-data.js'
import { callIn, isWaitingFor, LongData, listLengths } from './workflow-data.js'

export interface WorkflowState {
  readonly recorded: RecordedSteps
  readonly data: WorkflowData
}

export interface WorkflowDefinition extends Pick<BodyDefinition, 'run' | 'replies'> {
  readonly sources: ReadonlyMap<string, Source>
  /** The initial context. */
  readonly context: unknown
  readonly accepts?: Readonly<Record<string, ((event: ActorEvent, context: unknown) => unknown) | undefined>>
  readonly changedInput?: 'stop' | 'warn' | undefined
}

/** Maximum number of events kept until the body receives them. */
const EVENTS_MAX = 1_000
/** Maximum number of restarts by `continueAsNew` in one step without an event in between, to stop workflows that never wait. */
const RESTARTS_MAX = 100
/** A step delivers no more events once it has that many deliveries and effects. The timer `RESUME` continues with the rest. */
const DELIVERIES_MAX = 100
export const RESUME = 'xstate.resume'
const RESUMING: readonly Effect[] = [
  { type: 'cancel', id: RESUME },
  { type: 'timer', id: RESUME, delayMs: 0, event: { type: RESUME } },
]

/** What one step has done, over all the runs that `continueAsNew` began in it. */
interface Progress {
  readonly rules: Rules
  readonly capacity: Capacity | undefined
  effects: readonly Effect[]
  logs: readonly LogLine[]
  deliveries: number
  /** The number of the present run, and of the run that had the last delivery. */
  beginning: number
  deliveredIn: number
}

/** Whether to adopt a code change that the body asks for the first time. */
type Adopter = Pick<FormatGate, 'adoptsChange'>

/** A body in memory, with the code changes that it has asked for. */
class Running {
  readonly body: Body
  readonly definition: BodyDefinition
  /** Set only during a step or a replay. */
  adopter: Adopter | undefined
  /** A step that its replay has yielded with another input, until that is logged. */
  changedStep: string | undefined
  #decided: Map<string, boolean> | undefined
  #patches: readonly string[] = NONE

  constructor(definition: BodyDefinition, start: Omit<BodyStart, 'patched'>, adopter: Adopter | undefined) {
    this.definition = definition
    this.adopter = adopter
    const { input, mailbox, key, context } = start
    this.body = new Body(definition, { input, mailbox, key, context, patched: this.#patched.bind(this) })
  }

  /** The code changes that the body has asked for since the last call, and runs with. */
  takePatches(): readonly string[] {
    const patches = this.#patches
    this.#patches = NONE
    return patches
  }

  /** Outside the engine, every code change is adopted. */
  #patched(change: string): boolean {
    const known = this.#decided?.get(change)
    if (known !== undefined) return known
    const isAdopted = this.adopter?.adoptsChange(change) ?? true
    this.#decided = (this.#decided ?? new Map<string, boolean>()).set(change, isAdopted)
    if (isAdopted) this.#patches = [...this.#patches, change]
    return isAdopted
  }
}

class State implements WorkflowState {
  readonly recorded: RecordedSteps
  readonly data: WorkflowData
  /** The body, or else the mailbox, in memory. It changes in place, so a step passes it on to the next state. */
  #cached: Running | Mailbox | undefined

  constructor(recorded: RecordedSteps, data: WorkflowData) {
    this.recorded = recorded
    this.data = data
  }

  static keep(state: WorkflowState, cached: Running | Mailbox | undefined): void {
    if (#cached in state) state.#cached = cached
  }

  /** A body that another definition has made is not used. */
  static take(state: WorkflowState, of: BodyDefinition): Running | Mailbox | undefined {
    if (!(#cached in state)) return undefined
    const cached = state.#cached
    state.#cached = undefined
    return cached instanceof Running && cached.definition !== of ? undefined : cached
  }
}

const NONE: readonly never[] = []
const NOT_BEGUN = { recorded: RecordedSteps.none() }

export class WorkflowActorLogic implements ActorLogic<WorkflowState> {
  readonly #definition: WorkflowDefinition
  readonly #body: BodyDefinition
  readonly copiesValues = true
  readonly reader = workflowReader
  readonly calls: ActorLogic<WorkflowState>['calls']

  constructor(definition: WorkflowDefinition) {
    this.#definition = definition
    this.calls = definition.changedInput === 'warn' ? undefined : recordedCalls
    const kinds = [...definition.sources].map(([name, source]) => [name, kindOf(source)] as const)
    this.#body = { run: definition.run, replies: definition.replies, actors: new Map(kinds) }
  }

  initial(input: unknown, context: StepContext): Step<WorkflowState> {
    return this.restart(input, { events: [] }, context)
  }

  /** Begins with events that an older version has not received. */
  restart(input: unknown, mailbox: MailboxData, context: StepContext): Step<WorkflowState> {
    return locatingForgotten(() => this.#begin(input, new Mailbox(mailbox), context, firstProgress(context)))
  }

  refusal({ data }: WorkflowState, stimulus: EventStimulus, context: StepContext): PerdureError | undefined {
    const { event } = stimulus
    const known = knownCall(data, stimulus)
    if (known !== undefined)
      return known.hash === stimulus.call!.hash ? undefined : new IdConflictError(context.self, known.id)
    const { accepts = {} } = this.#definition
    const accept = Object.hasOwn(accepts, event.type) ? accepts[event.type] : undefined
    if (accept === undefined || data.status !== 'active') return undefined
    const reason = runDeterministically(context, () =>
      reasonOf(() => accept(codec.normalize(event), codec.normalize(data.context))),
    )
    return reason === undefined ? undefined : new NotAcceptedError(context.self, event.type, reason)
  }

  step(state: WorkflowState, stimulus: Stimulus, context: StepContext): Step<WorkflowState> {
    const { data } = state
    const event = eventIn(stimulus, data)
    const isReserved = event !== undefined && isReservedType(event.type)
    if (data.status !== 'active' || isReserved) return { state, effects: [], handled: false }
    if (stimulus.type === 'fatal')
      return { ...quietStep(endedIn(stimulus.error, state)), unreceived: data.events }
    if (knownCall(data, stimulus) !== undefined)
      return { state, effects: [], handled: true, isUntouched: true }
    const call = newCall(stimulus)
    if (event !== undefined && !this.#receives(state, event, context)) return this.#kept(state, event, call)
    const input: BodyInput = event === undefined ? stimulus : { type: 'received', event, call }
    return locatingForgotten(() => this.#proceed(state, context, input))
  }

  /** Stops the body's steps like those that lose a race: `finally` blocks run completely. */
  cancel(state: WorkflowState, context: StepContext): Step<WorkflowState> {
    if (state.data.status !== 'active') return { state, effects: [], handled: false }
    return locatingForgotten(() => this.#proceed(state, context, { type: 'cancel' }))
  }

  isCancelled({ recorded }: WorkflowState): boolean {
    return recorded.read().some(({ outcomes }) => outcomes.some(({ id }) => id === CANCELLED))
  }

  isCleaningUp(state: WorkflowState, self: string): boolean {
    try {
      return this.isCancelled(state) || this.#runAgain(state, { self }).body.isCleaningUp
    } catch (error) {
      // Code that no longer fits its recorded steps cannot finish a clean-up.
      if (error instanceof WorkflowMistake) return false
      throw error
    }
  }

  replayProblem(state: WorkflowState, self: string): ReplayProblem | undefined {
    if (state.data.status !== 'active') return undefined
    try {
      const { body, changedStep } = this.#runAgain(state, { self })
      const dropped = state.data.receives.find(type => !body.isReceiving(type))
      if (dropped !== undefined) return changed(`receive ${dropped}`, body)
      if (changedStep === undefined) return undefined
      return Object.assign(new WorkflowMistake(inputDiffers(changedStep)), { isWarning: true })
    } catch (error) {
      return error instanceof Error ? error : new WorkflowMistake(codec.toErrorValue(error).message)
    }
  }

  /** The body after the recorded steps, for inspection. @throws WorkflowMistake, also for an input of which the definition only warns */
  replayedBody({ recorded, data }: WorkflowState, self: string, inputs?: RecordedInputs): Body {
    const { body, changedStep } = this.#replay(recorded.read(), data, keyOf(self), undefined, inputs)
    if (changedStep !== undefined) throw changedInput(changedStep)
    return body
  }

  #proceed(state: WorkflowState, context: StepContext, input: BodyInput): Step<WorkflowState> {
    const running = this.#takeBody(state, context)
    running.adopter = context.formats
    const { body } = running
    const progress = firstProgress(context)
    if (running.changedStep !== undefined) progress.logs = [inputWarning(running.changedStep)]
    running.changedStep = undefined
    body.mailbox.calls?.trim()
    let step: Step<WorkflowState> | undefined
    const outer = openWindow(context)
    try {
      body.open(context.at, progress.rules, progress.capacity)
      pass(body, input)
      step = this.#finish(running, state, NONE, context, progress)
    } finally {
      closeWindow(outer)
    }
    if (step !== undefined) return step
    progress.beginning++
    return this.#begin(body.next!.input, body.mailbox, context, progress)
  }

  #takeBody(state: WorkflowState, context: StepContext): Running {
    const cached = State.take(state, this.#body)
    return cached instanceof Running ? cached : this.#runAgain(state, context)
  }

  /**
   * Whether the body waits for the event. The body is asked, not the stored state: changed code may wait for other types.
   * @throws WorkflowMistake when the workflow waited for the event and its code no longer does
   */
  #receives(state: WorkflowState, { type }: ActorEvent, context: StepContext): boolean {
    const wasAwaited = state.data.receives.includes(type)
    if (state.data.receives.length === 0) return false
    try {
      const running = this.#takeBody(state, context)
      State.keep(state, running)
      const isAwaited = running.body.isReceiving(type)
      if (wasAwaited && !isAwaited) throw changed(`receive ${type}`, running.body)
      return isAwaited
    } catch (error) {
      // An early event is kept even while the code is wrong.
      if (wasAwaited) throw error
      return false
    }
  }

  /** Keeps an event that the body is not waiting for. */
  #kept(state: WorkflowState, event: ActorEvent, call: StoredCall | undefined): Step<WorkflowState> {
    const { recorded, data } = state
    const cached = State.take(state, this.#body) ?? new Mailbox(data)
    const mailbox = cached instanceof Running ? cached.body.mailbox : cached
    if (mailbox.freeCount >= EVENTS_MAX) {
      State.keep(state, cached)
      throw new Error(
        `the workflow's mailbox is full (${EVENTS_MAX} events), and it is not waiting for '${event.type}': send the event again when it has received some`,
      )
    }
    mailbox.add(event, call)
    const next = new State(recorded, withMailbox(data, mailbox))
    State.keep(next, cached)
    return quietStep(next)
  }

  /** Runs the body from its beginning, again for each `continueAsNew`. */
  #begin(
    firstInput: unknown,
    mailbox: Mailbox,
    context: StepContext,
    progress: Progress,
  ): Step<WorkflowState> {
    let input = firstInput
    for (let own = context; ; progress.beginning++) {
      if (progress.beginning - progress.deliveredIn > RESTARTS_MAX)
        throw new WorkflowMistake(
          `continueAsNew was called ${RESTARTS_MAX} times in a row without waiting for an activity, a timer or an event: check the workflow for an endless loop`,
        )
      mailbox.restart()
      const next =
        progress.beginning > 1 ? own.upgrader?.nextRun(input, () => mailbox.data.events) : undefined
      if (next !== undefined) {
        progress.effects = [...progress.effects, { type: 'upgrade' }]
        const converted = new Mailbox({ ...mailbox.data, events: next.events })
        return (next.logic as WorkflowActorLogic).#begin(next.input, converted, own, progress)
      }
      // In a replay, the random numbers of each restart begin with the first.
      if (progress.beginning > 1) own = { ...own, seed: seedAfter(own.seed, progress.beginning - 1) }
      const step = runDeterministically(own, () => {
        const running = this.#newBody(input, mailbox, keyOf(own.self), own.formats)
        const { body } = running
        body.open(own.at, progress.rules, progress.capacity)
        const finished = this.#finish(running, NOT_BEGUN, [{ id: BEGINNING, output: input }], own, progress)
        if (finished === undefined) input = body.next!.input
        return finished
      })
      if (step !== undefined) return step
    }
  }

  /** Delivers the events that have a receiver, and returns the next state with the effects. Undefined after `continueAsNew`. */
  #finish(
    running: Running,
    before: Omit<WorkflowState, 'data'>,
    first: readonly Outcome[],
    { at, seed, formats }: StepContext,
    progress: Progress,
  ): Step<WorkflowState> | undefined {
    const { body } = running
    const isDrained = deliverEvents(body, progress)
    body.close()
    const capacity = body.queue.binding
    if (capacity !== undefined) formats?.recordCapacity?.()
    // First, so that it fires before other timers that are due at once.
    if (!isDrained || body.queue.hasStartable) progress.effects = [...RESUMING, ...progress.effects]
    progress.effects = joined(progress.effects, body.takeEffects())
    progress.logs = joined(progress.logs, body.takeLogs())
    const { rules, effects, logs } = progress
    if (body.next !== undefined) return undefined
    const outcomes = first.length === 0 ? body.takeOutcomes() : [...first, ...body.takeOutcomes()]
    const patches = running.takePatches()
    const inputs = body.takeInputs()
    const recorded = before.recorded.with({ at, seed, outcomes, patches, rules, capacity, inputs })
    const state = new State(recorded, dataOf(body))
    running.adopter = undefined
    if (body.result === undefined) State.keep(state, running)
    return {
      state,
      effects,
      logs,
      handled: true,
      thrown: body.result?.ok === false ? body.result.error : undefined,
      unreceived: body.result === undefined ? undefined : body.mailbox.data.events,
      encoded: splitWorkflowState(recorded, state.data),
    }
  }

  #newBody(input: unknown, mailbox: Mailbox, key: string, adopter: Adopter | undefined): Running {
    const start = {
      input: codec.normalize(input),
      mailbox,
      key,
      context: codec.normalize(this.#definition.context),
    }
    return new Running(this.#body, start, adopter)
  }

  /** Restores the body by a replay. @throws WorkflowMistake when the code does not match the recorded steps */
  #runAgain({ recorded, data }: WorkflowState, context: Pick<StepContext, 'self'>): Running {
    const groups = recorded.read()
    const running = this.#replay(groups, data, keyOf(context.self), undefined)
    const { body } = running
    const waits = body.waits.ids
    const missing = data.waits.find((id, index) => id !== waits[index])
    if (missing !== undefined || waits.length > data.waits.length)
      throw changed(missing ?? 'nothing more', body)
    // What a fork has from its original is compared under the original's key. The rows are read again, since code changes them.
    for (const key of new Set(groups.map(one => one.key))) {
      if (key === undefined) continue
      const inherited = recorded.read().slice(0, groups.findLastIndex(one => one.key === key) + 1)
      const { changedStep } = this.#replay(inherited, data, key, key)
      running.changedStep ??= changedStep
    }
    // Effects of a `run` that is a plain function and returns a generator.
    body.takeEffects()
    body.takeLogs()
    running.takePatches()
    return running
  }

  /** @param recordedBy the `key` of the rows whose inputs are compared */
  #replay(
    groups: readonly Recorded[],
    mailbox: MailboxData,
    key: string,
    recordedBy: string | undefined,
    inputs = new RecordedInputs(groups.flatMap(one => (one.key === recordedBy && one.inputs) || NONE)),
  ): Running {
    const patches = new Set(groups.flatMap(one => one.patches))
    const adopter: Adopter = { adoptsChange: change => patches.has(change) }
    const { output: input } = groups[0]!.outcomes[0] as { readonly output: unknown }
    let running: Running | undefined
    for (const group of groups)
      runDeterministically(group, () => {
        // Within the first window, as in the live run: the defaults of `run`'s parameters may read the clock.
        running ??= this.#newBody(input, new Mailbox(mailbox), key, adopter)
        const { body } = running
        const unexpected = body.replay(group, inputs)
        const { changedStep } = body
        if (changedStep !== undefined && this.#definition.changedInput !== 'warn')
          throw changedInput(changedStep)
        if (unexpected !== undefined) throw changed(unexpected, body)
        running.changedStep = changedStep
      })
    return running!
  }

  status({ data }: WorkflowState): ActorStatus {
    return data.status
  }

  encode({ recorded, data }: WorkflowState): Uint8Array {
    return writeWorkflowState(recorded.head, data)
  }

  decode(bytes: Uint8Array): WorkflowState {
    const { recorded, data } = readWorkflowState(bytes)
    return new State(recorded, data)
  }

  snapshot({ data }: WorkflowState): ActorSnapshot {
    return new WorkflowSnapshot(data)
  }

  source(src: string): Source | undefined {
    return this.#definition.sources.get(src)
  }

  canonical({ recorded, data }: WorkflowState, formats?: FormatGate): unknown {
    const lengths = listLengths(data)
    const hasLongLists = lengths[0] + lengths[1] >= LONG_LIST_ITEMS_MIN
    const isLarge = hasLongLists || recorded.length >= LONG_RECORDED_BYTES_MIN
    // As values, so that a hash can ignore stack frames in the input of `continueAsNew`.
    const steps = () => (mayUse({ formats }, FORMAT_OF.effectHashes) ? recorded.read() : recorded.bytes)
    if (!isLarge || formats?.mayUse(FORMAT_OF.summarizedDigests) !== true)
      return [steps(), data instanceof LongData ? data.plain : data]
    // Each pending step and each event becomes a recorded step, where the hash covers it.
    const { status, receives, context, ending, calls, output, error } = data
    const waits = hasLongLists ? namesIn(data) : data.waits
    return [recorded.head.sha256(), status, waits, lengths, receives, context, ending, calls, output, error]
  }
}

function joined<Item>(one: readonly Item[], other: readonly Item[]): readonly Item[] {
  return one.length === 0 ? other : [...one, ...other]
}

function quietStep(state: WorkflowState): Step<WorkflowState> {
  return {
    state,
    effects: [],
    handled: true,
    encoded: splitWorkflowState(state.recorded, state.data),
  }
}

/** The external event of a stimulus, sent directly or after a delay. Undefined for results of the workflow's own steps. */
function eventIn(stimulus: Stimulus, data: WorkflowData): ActorEvent | undefined {
  if (stimulus.type === 'event') return stimulus.event
  const isDelayed = stimulus.type === 'timer' && stimulus.id !== RESUME && !isWaitingFor(data, stimulus.id)
  return isDelayed ? stimulus.event : undefined
}

/** What a step passes to the body. */
type BodyInput =
  | Stimulus
  | { readonly type: 'received'; readonly event: ActorEvent; readonly call: StoredCall | undefined }
  | { readonly type: 'cancel' }

/** Children of workflows do not report snapshots, so there are none. */
function pass(body: Body, input: BodyInput): void {
  switch (input.type) {
    case 'done':
      return body.settle({ id: input.id, output: input.output })
    case 'error':
      return body.settle({ id: input.id, error: input.error }, input.isOfCleanUp)
    case 'timer':
      return body.timeOut(input.id)
    case 'received':
      return body.mailbox.add(input.event, input.call)
    case 'cancel':
      return body.cancel()
  }
}

function firstProgress(context: StepContext): Progress {
  const rules = mayUse(context, FORMAT_OF.inputHashes)
    ? FORMAT_OF.inputHashes
    : mayUse(context, FORMAT_OF.workflowRules)
      ? FORMAT_OF.workflowRules
      : 1
  return {
    rules,
    capacity: rules > 1 ? context.formats?.capacity?.() : undefined,
    effects: NONE,
    logs: NONE,
    deliveries: 0,
    beginning: 1,
    deliveredIn: 0,
  }
}

/** Returns false if it has left events that have a receiver, so that a backlog cannot exceed the limits of one step. */
function deliverEvents(body: Body, progress: Progress): boolean {
  for (;;) {
    const size = progress.deliveries + progress.effects.length + body.effectCount
    const isFull = size >= DELIVERIES_MAX || body.mailbox.calls?.isFull === true
    if (progress.deliveries > 0 && isFull && body.hasBacklog) return false
    if (body.deliver()) {
      progress.deliveries++
      if (progress.rules > 1) progress.deliveredIn = progress.beginning
    } else if (!body.endPoll()) return true
  }
}

function kindOf(source: Source): ActorKind {
  if (source.kind === 'child') return isCancellable(source) ? 'cancellable child' : 'child'
  const task = source.kind === 'each' ? source.of : source
  if (task.kind === 'activity') return task.policy.onStop === 'wait' ? 'awaited task' : 'task'
  if (task.kind === 'ask' || task.isDetached) return 'task'
  return source.kind === 'each' ? 'each start' : 'start'
}

function dataOf(body: Body): WorkflowData {
  const { waits, ending, mailbox, result } = body
  const { receives } = waits
  const context = codec.normalize(body.context)
  if (result !== undefined) return endedData({ waits: waits.ids, receives, context }, mailbox.data, result)
  if (waits.size + mailbox.size >= LONG_LIST_ITEMS_MIN)
    return new LongData(
      { receives, context, ending: ending.length > 0 ? ending : undefined },
      waits.share(),
      mailbox.share(),
    )
  if (mailbox.size + ending.length === 0)
    return { status: 'active', waits: waits.ids, receives, context, events: NONE }
  return {
    status: 'active',
    waits: waits.ids,
    receives,
    context,
    ...mailbox.data,
    ...(ending.length > 0 && { ending }),
  }
}

function endedData(
  { waits, receives, context }: Pick<WorkflowData, 'waits' | 'receives' | 'context'>,
  mailbox: MailboxData,
  result: Settled,
): WorkflowData {
  const calls = finishedCallsIn(mailbox)
  if (!result.ok)
    return { status: 'error', waits, receives, context, error: codec.toErrorValue(result.error), ...calls }
  if (result.value === STOPPED) return { status: 'stopped', waits, receives, context, ...calls }
  return { status: 'done', waits, receives, context, output: codec.normalize(result.value), ...calls }
}

/** @param mailbox that of `data`, with a further event */
function withMailbox(data: WorkflowData, mailbox: Mailbox): WorkflowData {
  if (data instanceof LongData) return new LongData(data, data.sharedWaits, mailbox.share())
  const { waits } = data
  if (waits.length + mailbox.size < LONG_LIST_ITEMS_MIN) return { ...data, ...mailbox.data }
  const bytes = waits.reduce((sum, id) => sum + idBytes(id), 0)
  return new LongData(
    data,
    { byId: VersionedMap.of(waits, id => id), names: namesIn(data), bytes },
    mailbox.share(),
  )
}

/** Ends the workflow without running its body; the engine cancels what it has started. */
function endedIn(error: ErrorValue, { recorded, data }: WorkflowState): WorkflowState {
  const { context } = data
  return {
    recorded,
    data: { status: 'error', waits: [], receives: [], context, ...finishedCallsIn(data), error },
  }
}

/** The mailbox of a workflow that has ended. */
function finishedCallsIn({ calls = [] }: MailboxData): MailboxData {
  const finished = calls.filter(({ status }) => status !== 'pending')
  return { events: [], ...(finished.length > 0 && { calls: finished }) }
}

/** The engine remembers few command ids, and a call may be pending for longer than that. */
function knownCall(data: WorkflowData, stimulus: Stimulus): StoredCall | undefined {
  const id = stimulus.type === 'event' ? stimulus.call?.id : undefined
  return id === undefined ? undefined : callIn(data, id)
}

function newCall(stimulus: Stimulus): StoredCall | undefined {
  if (stimulus.type !== 'event' || stimulus.call === undefined) return undefined
  return { ...stimulus.call, status: 'pending' }
}

/** Why a function of `accepts` refuses its event; undefined if it accepts it. */
function reasonOf(accept: () => unknown): string | undefined {
  try {
    const result = accept()
    if (result === true) return undefined
    if (typeof result === 'string' && result !== '') return result
    if (!types.isPromise(result)) return `its function in 'accepts' returned ${inspect(result)}`
    result.catch(() => {})
    return "its function in 'accepts' returned a promise: expected a synchronous function"
  } catch (error) {
    return codec.toErrorValue(error).message
  }
}

function changed(recorded: string, body: Body): WorkflowMistake {
  const waits =
    body.waits.all.map(({ id, types = [] }) => `'${[id, ...types].join(' ')}'`).join(', ') ||
    'nothing: it has ended'
  return new WorkflowMistake(
    `the code of this workflow changed while it was running: its history has '${recorded}' next, but the code waits for ${waits}. ` +
      "Guard the change with patched('…'), or give the new code a new version and list the old one under 'previous'",
    body.result?.ok === false ? { cause: body.result.error } : {},
  )
}

function changedInput(id: string): WorkflowMistake {
  return new WorkflowMistake(
    `${inputDiffers(id)}. Guard the change with patched('…'), or give the new code a new version and list the old one under ` +
      "'previous'. If the change is harmless, set changedInput: 'warn'",
  )
}

function inputDiffers(id: string): string {
  return `the code of this workflow changed while it was running: it gives the step '${id}' another input than its history has`
}

function inputWarning(id: string): LogLine {
  const message = `${inputDiffers(id)}. It continues, because its definition has changedInput: 'warn'`
  return { level: 'warn', fields: { step: id }, message, isOnce: true }
}
