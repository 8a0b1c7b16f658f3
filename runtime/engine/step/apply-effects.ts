/**
 * Applies a step's effects to the actor's record and to the commands that it sends. Pure: side effects are derived
 * from the committed record later.
 */

import { toErrorValue } from '../../../actors/codec/codec.js'
import { isQueued } from '../../../actors/contract/queues.js'
import type { ErrorValue } from '../../../actors/errors/errors.js'
import { type Address, addressOf, childAddress, type InstanceId } from '../../../actors/model/address.js'
import type {
  ActorEvent,
  InvocationToken,
  MessageCommand,
  Operation,
  Outcome,
} from '../../../actors/model/command.js'
import { FORMAT_OF } from '../../../actors/model/formats.js'
import type { Effect, TaskSource } from '../../../actors/model/logic.js'
import { type Child, type Invocation, type Task, type Timer, taskAt } from '../../../actors/model/record.js'
import type { TimerSortKey } from '../../../actors/model/sort-key.js'
import { carried } from '../../../actors/model/trace-context.js'
import { OptionNames } from '../../../actors/options/option-names.js'
import { itemIn, itemsOf, withItem, withoutItem } from '../../../actors/util/shared-list.js'
import type { Question } from '../../../machines/index.js'
import type { Draft, Writable } from './draft.js'
import { withKeyHashes } from './key-hashes.js'
import { assertNames, cancelLinked, isCancelled, startLinked } from './linked-actors.js'
import { taskSource } from './policies.js'

/** @throws Error when an effect is malformed or exceeds a limit, which fails the step. */
export function applyEffects(draft: Draft, effects: readonly Effect[]): void {
  if (effects.length > draft.effectsMax && !fitByKind(draft, effects))
    throw new Error(`one step has ${effects.length} effects, at most ${draft.effectsMax} are allowed`)
  const sortKey = sortKeyOfStep(draft, effects)
  for (let index = 0; index < effects.length; index++) {
    const effect = effects[index]!
    // XState starts the children of a new actor before it executes any other action.
    const turn = draft.isStartEntry && effect.type === 'spawn' ? index - effects.length : index
    applyEffect(draft, effect, sortKey && [...sortKey, turn])
  }
  if (draft.status !== 'active') release(draft)
  reportOutcome(draft)
}

/**
 * A workflow, the logic that has `cancel`, fills its step with the calls that it has queued. So these count apart from its
 * messages and events. Its timers and what it stops are bounded by the limits of the record.
 */
function fitByKind(draft: Draft, effects: readonly Effect[]): boolean {
  if (draft.binding.logic.cancel === undefined) return false
  const starts = effects.filter(({ type }) => type === 'invoke' || type === 'spawn')
  const sent = effects.filter(({ type }) => type === 'send' || type === 'publish')
  return Math.max(starts.length, sent.length) <= draft.effectsMax && draft.mayUse(FORMAT_OF.queuedSteps)
}

/**
 * The sort key (actors/model/sort-key.ts) of the step. Undefined when its effects need none: neither this step nor the
 * parent's step that caused it starts a child, or sends to one, before it sets a timer.
 */
function sortKeyOfStep(draft: Draft, effects: readonly Effect[]): TimerSortKey | undefined {
  const { place, address } = draft
  if (place !== undefined || effects.length < 2) return place
  const sent = effects.findIndex(
    effect => effect.type === 'spawn' || (effect.type === 'send' && effect.to.startsWith(`${address}/`)),
  )
  if (sent === -1) return undefined
  const timer = effects.findLastIndex(effect => effect.type === 'timer')
  if (timer === -1 || (timer < sent && !draft.isStartEntry)) return undefined
  return draft.mayUse(FORMAT_OF.sortKeys) ? [draft.position] : undefined
}

/** @param place sort key of the effect, if the position of the entry does not suffice */
function applyEffect(draft: Draft, effect: Effect, place: TimerSortKey | undefined): void {
  switch (effect.type) {
    case 'invoke':
      return invoke(draft, effect)
    case 'spawn':
      return spawn(draft, effect, place)
    case 'stop':
      return effect.isAwaited === true ? requestStop(draft, effect.id) : stop(draft, effect.id)
    case 'timer':
      return setTimer(draft, effect, place)
    case 'cancel':
      return cancelTimer(draft, effect.id)
    case 'send':
      return sendEvent(
        draft,
        effect.to,
        draft.outgoing('an event it sends', effect.event) as ActorEvent,
        effect.instance,
        effect.to.startsWith(`${draft.address}/`) ? place : undefined,
      )
    case 'publish':
      return draft.publish(draft.outgoing('an event it emits', effect.event) as ActorEvent)
    case 'act': {
      const { address, incarnation, seq, at, trace } = draft
      return draft.act({ address, incarnation, seq, at, trace, name: effect.name, run: effect.run })
    }
    case 'upgrade':
      return draft.upgrader!.apply()
    case 'log':
      return
  }
}

export function sendEvent(
  draft: Draft,
  target: Address,
  event: ActorEvent,
  instance?: InstanceId,
  place?: TimerSortKey,
): void {
  const message: Writable<MessageCommand> = {
    kind: 'message',
    commandId: draft.mintCommandId(),
    sender: draft.address,
    target,
    at: draft.at,
    event,
  }
  if (instance !== undefined) message.instance = instance
  if (place !== undefined) message.place = place
  draft.send(message)
}

/** @param at time of the outcome; absent for the reply to an ask, since the asking actor has a time of its own */
export function sendResult(draft: Draft, token: InvocationToken, outcome: Outcome, at?: number): void {
  draft.send({
    kind: 'result',
    commandId: draft.mintCommandId(),
    sender: draft.address,
    target: token.actor,
    ...(at === undefined ? {} : { at }),
    token,
    outcome,
  })
}

/** The epoch for a new child or invocation: the next number, or the one that the logic has already assigned. */
function nextEpoch(draft: Draft, given: number | undefined): number {
  const epoch = given ?? draft.epoch + 1
  draft.epoch = Math.max(draft.epoch, epoch)
  return epoch
}

function invoke(draft: Draft, effect: Extract<Effect, { type: 'invoke' }>): void {
  const { id, src, input } = effect
  stop(draft, id)
  if (draft.invocations.length >= draft.limits.actorInvocationsMax)
    throw new Error(`more than ${draft.limits.actorInvocationsMax} invocations at once`)
  const source = draft.binding.logic.source(src)
  if (source === undefined || source.kind === 'child')
    throw new Error(`'${src}' cannot be invoked: it is no activity, ask, started actor or 'each'`)
  const epoch = nextEpoch(draft, effect.epoch)
  const stored = draft.stored(`the input of '${id}'`, input, draft.binding.logic.copiesValues)
  const of = source.kind === 'each' ? source.of : source
  const startable = source.kind === 'each' ? source.concurrency : 1
  const deadlineAt = draft.at + overallTimeoutMs(draft.taskSource(src, DEADLINE_FIELDS)!)
  const tasks: readonly Task[] =
    source.kind === 'each'
      ? inputsOf(draft, id, stored).map((one, index) => ({
          input: one,
          attempt: 1,
          state: index < startable ? startState(of, draft) : 'queued',
        }))
      : [{ input: stored, attempt: 1, state: startState(of, draft) }]
  const { position, at: startedAt, trace } = draft
  const untraced: Invocation = { id, src, epoch, position, startedAt, deadlineAt, tasks }
  const started = trace === undefined ? untraced : { ...untraced, ...traced(draft) }
  const invocation = of.kind === 'activity' ? withKeyHashes(draft, started) : started
  draft.invocations = withItem(draft.invocations, invocation)
  if (invocation.tasks.length === 0)
    return sendResult(draft, draft.token(id, epoch, 0, 1), { status: 'done', output: [] })
  for (let index = 0; index < Math.min(startable, invocation.tasks.length); index++)
    beginTask(draft, invocation, index, of)
}

const DEADLINE_FIELDS = ['overallMs', 'timeoutMs'] as const

function overallTimeoutMs(source: TaskSource): number {
  // No deadline: a started actor may run for years.
  if (source.kind === 'start') return Number.POSITIVE_INFINITY
  return source.kind === 'ask' ? source.timeoutMs : source.policy.overallMs
}

function inputsOf(draft: Draft, id: string, input: unknown): readonly unknown[] {
  if (!Array.isArray(input)) throw new Error(`'${id}' expects an array as its input, found ${typeof input}`)
  if (input.length > draft.limits.eachItemsMax)
    throw new Error(
      `'${id}' was given ${input.length} items, at most ${draft.limits.eachItemsMax} are allowed`,
    )
  return input
}

export function startState(source: TaskSource, draft: Draft): 'ready' | 'offered' | 'asked' | 'linked' {
  if (source.kind === 'start') return 'linked'
  if (source.kind === 'ask') return 'asked'
  return isQueued(source.policy) && draft.mayUse(FORMAT_OF.queues) ? 'offered' : 'ready'
}

/** Sends the event of an ask, or starts an actor. An activity needs neither: it is dispatched from the record. */
export function beginTask(draft: Draft, invocation: Invocation, index: number, source: TaskSource): void {
  if (source.kind === 'start') return startLinked(draft, invocation, index, source)
  if (source.kind !== 'ask') return
  const task = taskAt(invocation, index)!
  const token = draft.token(invocation.id, invocation.epoch, index, task.attempt)
  try {
    const { key, event } = question(task.input)
    assertNames(draft, QUESTION_NAMES, task.input)
    const { argument } = task.input as Question<ActorEvent>
    const hasArgument = argument !== undefined && draft.mayUse(FORMAT_OF.askArguments)
    draft.send({
      kind: 'message',
      commandId: draft.mintCommandId(),
      sender: draft.address,
      target: addressOf(source.actorType, key),
      at: draft.at,
      event,
      ask: { selector: source.selector, replyTo: token, ...(hasArgument && { argument }) },
    })
  } catch (error) {
    sendResult(draft, token, { status: 'error', error: toErrorValue(error), retry: false })
  }
}

const IN_ASKS = "set 'timeoutMs' in the options of asks()"
const QUESTION_NAMES = new OptionNames<Question<ActorEvent>>(
  'the input of asks',
  { key: true, event: true, argument: true },
  { refused: { timeout: IN_ASKS }, ignored: { timeoutMs: IN_ASKS } },
)

function question(input: unknown): { key: string; event: ActorEvent } {
  const { key, event } = (typeof input === 'object' && input !== null ? input : {}) as {
    key?: unknown
    event?: unknown
  }
  if (typeof key !== 'string')
    throw new TypeError(`an ask's input is { key, event }: expected a string key, found ${typeof key}`)
  if (typeof event !== 'object' || event === null || typeof (event as { type?: unknown }).type !== 'string')
    throw new TypeError(
      `an ask's input is { key, event }: expected an event with a type, found ${typeof event}`,
    )
  return { key, event: event as ActorEvent }
}

function spawn(
  draft: Draft,
  effect: Extract<Effect, { type: 'spawn' }>,
  place: TimerSortKey | undefined,
): void {
  const { id, src, input, syncSnapshot } = effect
  stop(draft, id)
  if (draft.children.length >= draft.limits.actorChildrenMax)
    throw new Error(`more than ${draft.limits.actorChildrenMax} children at once`)
  const srcs = [...(draft.child?.srcs ?? []), src]
  if (srcs.length > draft.limits.childDepthMax)
    throw new Error(`children nest deeper than ${draft.limits.childDepthMax}`)
  const epoch = nextEpoch(draft, effect.epoch)
  draft.children = withItem(draft.children, { id, src, epoch })
  if (effect.resumes) return resumeChild(draft, { id, src, epoch })
  sendOperation(draft, id, {
    type: 'spawn',
    srcs,
    input: draft.outgoing(`the input of '${id}'`, input),
    version: draft.version,
    token: draft.token(id, epoch, 0, 1),
    syncSnapshot,
    ...(place === undefined ? {} : { place }),
  })
}

/** Continues a child that a retry has prepared. */
export function resumeChild(draft: Draft, { id, epoch }: Child): void {
  draft.mayUse(FORMAT_OF.resume)
  sendOperation(draft, id, { type: 'resume', token: draft.token(id, epoch, 0, 1) })
}

function sendOperation(draft: Draft, child: string, order: Operation): void {
  draft.send({
    kind: 'operator',
    commandId: draft.mintCommandId(),
    sender: draft.address,
    target: childAddress(draft.address, child),
    at: draft.at,
    order,
  })
}

/** @param cleansUp whether a child may run its clean-up */
export function stop(draft: Draft, id: string, cleansUp = true): void {
  const invocation = itemIn(draft.invocations, id)
  if (invocation !== undefined) {
    cancelLinked(draft, invocation)
    draft.invocations = withoutItem(draft.invocations, invocation)
  }
  const child = itemIn(draft.children, id)
  if (child === undefined) return
  draft.children = withoutItem(draft.children, child)
  sendStop(draft, child, cleansUp)
}

function sendStop(draft: Draft, { id, epoch }: Child, cleansUp: boolean): void {
  sendOperation(
    draft,
    id,
    cleansUp && draft.mayUse(FORMAT_OF.cleanUps)
      ? { type: 'stop', epoch, cleansUp }
      : { type: 'stop', epoch },
  )
}

function requestStop(draft: Draft, id: string): void {
  const child = itemIn(draft.children, id)
  if (child !== undefined) return sendStop(draft, child, true)
  const invocation = itemIn(draft.invocations, id)
  if (invocation === undefined) return
  cancelLinked(draft, invocation)
  const source = draft.binding.logic.source(invocation.src)
  const isActivity = taskSource(source)?.kind === 'activity'
  if (!isActivity && source?.kind !== 'each') return
  // An `each` without items has its result on the way.
  if (invocation.tasks.length === 0) return
  const tasks = awaitedTasks(invocation, isActivity ? mayBeRunning : isCancelled)
  const stopped = { ...invocation, tasks, ...(isActivity && { isStopping: true as const }) }
  draft.invocations = withItem(draft.invocations, stopped)
  if (tasks.length === 0)
    sendResult(draft, draft.token(id, invocation.epoch, 0, 1), { status: 'done', output: [] })
}

/** The tasks of a stopped invocation: all are done, except those that it waits for. Empty if there are none of these. */
function awaitedTasks(invocation: Invocation, isAwaited: (task: Task) => boolean): readonly Task[] {
  const tasks = itemsOf(invocation.tasks)
  if (!tasks.some(isAwaited)) return []
  return tasks.map(task =>
    isAwaited(task) ? task : { input: undefined, attempt: task.attempt, state: 'done' },
  )
}

/** Only the activity runner knows whether a ready attempt has begun. It ends those that have not. */
function mayBeRunning({ state }: Task): boolean {
  return state === 'ready' || state === 'started' || state === 'elsewhere'
}

function setTimer(
  draft: Draft,
  effect: Extract<Effect, { type: 'timer' }>,
  place: TimerSortKey | undefined,
): void {
  if (draft.timers.length >= draft.limits.actorTimersMax)
    throw new Error(`more than ${draft.limits.actorTimersMax} timers at once`)
  if (!Number.isFinite(effect.delayMs))
    throw new Error(
      `the delay of timer '${effect.id}' is ${effect.delayMs}, expected a number of milliseconds`,
    )
  const timer: Writable<Timer> = {
    number: ++draft.timer,
    id: effect.id,
    dueAt: draft.at + Math.max(0, effect.delayMs),
    event: draft.stored('a delayed event', effect.event) as ActorEvent,
    ...(effect.to === undefined ? {} : { to: effect.to }),
    ...traced(draft),
  }
  if (effect.instance !== undefined) timer.instance = effect.instance
  if (place !== undefined) timer.place = place
  else if (draft.mayUse(FORMAT_OF.timerPositions)) timer.position = draft.position
  draft.timers = [...draft.timers, timer]
}

/** The trace context of the step, stored with timers and invocations for the steps that they cause. */
function traced(draft: Draft): { readonly trace?: string } {
  if (draft.trace !== undefined) draft.addSize(draft.trace)
  return carried(draft.trace)
}

function cancelTimer(draft: Draft, id: string): void {
  const index = draft.timers.findLastIndex(one => one.id === id)
  if (index !== -1) draft.timers = draft.timers.filter((_, at) => at !== index)
}

const NONE: readonly never[] = []

/** Cancels everything that an ended actor still has running, and notifies its watchers. */
export function release(draft: Draft, cleansUp = true): void {
  for (const token of draft.watchers) sendResult(draft, token, { status: 'done', output: undefined })
  draft.watchers = NONE
  draft.timers = NONE
  for (const invocation of draft.invocations) cancelLinked(draft, invocation)
  draft.invocations = NONE
  for (const child of itemsOf(draft.children)) stop(draft, child.id, cleansUp)
  if (draft.successor !== undefined) draft.released = [...draft.released, ...draft.successor]
  draft.successor = undefined
}

/** Sends the outcome to the parent, or to the actor that started this one. */
function reportOutcome(draft: Draft): void {
  const token = draft.child?.token ?? draft.link
  if (token === undefined) return
  const snapshot = draft.binding.logic.snapshot(draft.state)
  const report = (outcome: Outcome) => sendResult(draft, token, outcome, draft.at)
  if (draft.status === 'done') report({ status: 'done', output: draft.stored('its output', snapshot.output) })
  else if (draft.status === 'error') {
    const isOfCleanUp =
      draft.binding.logic.isCancelled?.(draft.state) === true && draft.mayUse(FORMAT_OF.cleanUps)
    report({
      status: 'error',
      error: toErrorValue(snapshot.error),
      retry: false,
      ...(isOfCleanUp && { isOfCleanUp }),
    })
  } else if (draft.status === 'stopped') reportTerminated(draft, 'it was cancelled')
  else if (draft.child?.syncSnapshot === true)
    report({ status: 'snapshot', snapshot: draft.stored('its snapshot', plainSnapshot(snapshot)) })
}

/** An actor that was terminated or stopped is reported as an error to the actor that waits for it. */
export function reportTerminated(
  draft: Draft,
  reason: string,
  token = draft.child?.token ?? draft.link,
): void {
  if (token === undefined) return
  const error: ErrorValue = { name: 'Terminated', message: reason, code: 'Terminated' }
  sendResult(draft, token, { status: 'error', error, retry: false })
}

function plainSnapshot(snapshot: ReturnType<Draft['binding']['logic']['snapshot']>) {
  const { value, context, status, output, error } = snapshot
  return { value, context, status, output, error, tags: [...snapshot.tags] }
}
