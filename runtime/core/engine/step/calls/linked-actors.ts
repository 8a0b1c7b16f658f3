/**
 * Sends the commands by which an actor works with other root actors: for `sends`, `asks`, `calls` and `starts`. Each of
 * those actors has its own key, version and history, in the shard of its key. The command carries the token of the
 * waiting task, and the reply or the actor's outcome is sent back under that token.
 *
 * A task that has started an actor and waits for its end is `linked`.
 *
 * Invariant: a task stays `linked` while its actor may have to be cancelled. Meanwhile its input is replaced by the
 * actor's address.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import { type Address, addressOf } from '#actors/model/address.ts'
import { ERASED } from '#actors/model/audit.ts'
import type {
  ActorEvent,
  InvocationToken,
  OperationOf,
  PassedReason,
  PassedWait,
} from '#actors/model/command.ts'
import type { AskSource, StartSource } from '#actors/model/logic.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import type { ActorRecord, Invocation, Task } from '#actors/model/record.ts'
import { OptionNames } from '#actors/options/option-names.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import type { Call, Question, Start } from '#machines/index.ts'
import {
  type Draft,
  invocationOf,
  nextCommandId,
  replaceTask,
  send,
  sendOperation,
  sendResult,
  taskOf,
  tokenOf,
} from '../draft.ts'

/** Replaces the input of a linked task. */
interface LinkedActor {
  readonly address: Address
  /** Whether the actor keeps running when the invocation is cancelled. */
  readonly isAbandoned: boolean
}

/** How long a start, a call or a `sends` was put off in an entry whose format lacked it. Only a replay uses this. */
const FORMAT_WAIT_MS = 5_000
/**
 * An ask or call with at least this timeout may wait for a fix or a release. With less, its sender would give up first,
 * and the event would still take effect afterwards.
 */
const FIX_MS = 24 * 3_600_000

/** Starts, watches or resumes the actor of one task of `starts`. A wrong input fails the task, and not the step. */
export function startLinked(draft: Draft, begun: Invocation, index: number, source: StartSource): void {
  const { actorType, isWatch, isDetached } = source
  const { address: sender, at } = draft.record
  const invocation = invocationOf(draft, begun)
  const task = taskOf(invocation, index)
  const { attempt } = task
  const link = tokenOf(draft, begun, index, attempt)
  // After a retry the task continues the actor that it had started before, whose address is still its input.
  if (task.resumes) {
    replaceTask(draft, invocation, index, { input: task.input, attempt, state: 'linked' })
    return sendOperation(draft, (task.input as LinkedActor).address, { type: 'resume', token: link })
  }
  try {
    const { key, input, cancel } = startIn(task.input)
    assertNames(draft, START_NAMES, task.input)
    if (isDetached && cancel !== undefined)
      throw new TypeError('cancel: not allowed with { wait: false }, since such an actor is never cancelled')
    const target = addressOf(actorType, key)
    // The replayed entry is of a format without such starts, so the task was put off.
    if (draft.format < (isDetached ? PAST_FORMAT_OF.detachedStarts : PAST_FORMAT_OF.links)) {
      replaceTask(draft, invocation, index, { ...task, state: 'waiting', dueAt: at + FORMAT_WAIT_MS })
      return
    }
    const linked: LinkedActor = {
      address: target,
      // A task that only watches an actor, or that waits only for its start, never cancels that actor.
      isAbandoned: isWatch ?? isDetached ?? cancel === 'abandon',
    }
    replaceTask(draft, invocation, index, { input: linked, attempt, state: 'linked' })
    if (isWatch) return sendOperation(draft, target, { type: 'watch', token: link })
    const commandId = nextCommandId(draft)
    send(draft, {
      kind: 'start',
      commandId,
      sender,
      target,
      at,
      input,
      link,
      ...(isDetached && { isDetached }),
      ...(invocation.keySeed !== undefined && { keySeed: `${invocation.keySeed}.${index}` }),
    })
  } catch (error) {
    // `parked` keeps the task from being begun again while its error is on its way.
    replaceTask(draft, invocation, index, { ...task, state: 'parked' })
    sendResult(draft, link, { status: 'error', error: toErrorValue(error), retry: false })
  }
}

const START_NAMES = new OptionNames<Start<unknown>>('the input of starts', {
  key: true,
  input: true,
  cancel: true,
})

/**
 * Throws a `TypeError` if the input of a start or an ask has an unknown field. Before format 5 such fields were
 * ignored.
 */
function assertNames(draft: Draft, names: OptionNames<never>, input: unknown): void {
  const problem = names.problem(input)
  if (problem !== undefined && draft.format >= PAST_FORMAT_OF.checkedInputNames)
    throw new TypeError(problem.message)
}

const CANCEL: readonly unknown[] = ['wait', 'request', 'abandon']

function startIn(given: unknown): Start<unknown> {
  const { key, cancel } = fieldsOf(given)
  if (typeof key !== 'string')
    throw new TypeError(`an actor is started with { key, input }: expected a string key, found ${typeof key}`)
  if (cancel !== undefined && !CANCEL.includes(cancel))
    throw new TypeError(
      `cancel: expected ${CANCEL.map(mode => `'${mode}'`).join(', ')}, found ${String(cancel)}`,
    )
  return given as Start<unknown>
}

function fieldsOf(input: unknown): Readonly<Record<string, unknown>> {
  return typeof input === 'object' && input !== null ? (input as Record<string, unknown>) : {}
}

/** Cancels the actors that an invocation started, except abandoned ones. */
export function cancelLinked(draft: Draft, invocation: Invocation, wait?: PassedWait): void {
  for (const [index, task] of itemsOf(invocation.tasks).entries()) {
    if (!isCancelled(task)) continue
    const token = tokenOf(draft, invocation, index, task.attempt)
    sendOperation(draft, (task.input as LinkedActor).address, {
      type: 'cancel',
      token,
      ...passedReason(draft),
      ...wait,
    })
  }
}

/**
 * Returns the reason that this actor passes on to the actors that it stops. An erasure is not passed on as a
 * reason, since those actors are not erased.
 */
export function passedReason(draft: Draft): PassedReason {
  const senderReason = draft.record.terminated ?? draft.record.cancelled
  const isPassed = senderReason !== undefined && senderReason !== ERASED
  return isPassed && draft.format >= PAST_FORMAT_OF.passedReasons ? { senderReason } : {}
}

/** Whether `cancelLinked` asks the actor of this task to end. */
export function isCancelled({ state, input }: Task): boolean {
  return state === 'linked' && !(input as LinkedActor).isAbandoned
}

/** The actor that a task of `starts` has started, also if its result is held or the task waits to resume it. */
export function startedAddress({ input }: Task): Address | undefined {
  // The task need not be in the state `linked`, so a `LinkedActor` is recognized by its field.
  return 'isAbandoned' in Object(input) ? (input as LinkedActor).address : undefined
}

/** The actor that a task has started and waits for. */
export function linkedAddress({ state, input }: Task): Address | undefined {
  return state === 'linked' ? (input as LinkedActor).address : undefined
}

/** Sends the event of one task of `asks`, `calls` or `sends`. A wrong input fails the task, and not the step. */
export function ask(draft: Draft, invocation: Invocation, index: number, source: AskSource): void {
  const { address: sender, at } = draft.record
  const { input, attempt } = taskOf(invocation, index)
  const replyTo = tokenOf(draft, invocation, index, attempt)
  try {
    // `sends` is one-way, `calls` has no selector, and `asks` has one.
    if (source.isOneWay) return sendOneWay(draft, invocationOf(draft, invocation), replyTo, source)
    if (source.selector === undefined) return call(draft, invocationOf(draft, invocation), replyTo, source)
    const { key, event, argument } = questionIn(input, "an ask's")
    assertNames(draft, QUESTION_NAMES, input)
    const hasArgument = argument !== undefined && draft.format >= PAST_FORMAT_OF.askArguments
    const ask = {
      selector: source.selector,
      replyTo,
      ...(hasArgument && { argument }),
      ...decidePatience(draft, source, PAST_FORMAT_OF.patientAsks),
    }
    const target = addressOf(source.actorType, key)
    send(draft, { kind: 'message', commandId: nextCommandId(draft), sender, target, at, event, ask })
  } catch (error) {
    sendResult(draft, replyTo, { status: 'error', error: toErrorValue(error), retry: false })
  }
}

/**
 * Returns the field `mayWait` for an ask or call that has time to wait while its target is suspended or quarantined.
 */
function decidePatience(
  draft: Draft,
  source: AskSource,
  format: number,
): { readonly mayWait: true } | undefined {
  // An ask with the default timeout is patient too, since that timeout is extended while the ask waits for its turn.
  const isPatient = source.hasDefaultTimeout ?? source.timeoutMs >= FIX_MS
  return isPatient && draft.decisions.edition() === 2 && draft.format >= format
    ? { mayWait: true }
    : undefined
}

/**
 * Sends the event of a task of `sends`. The message is part of this step's commit, so the task's result follows at
 * once.
 */
function sendOneWay(
  draft: Draft,
  invocation: Invocation,
  token: InvocationToken,
  { actorType }: AskSource,
): void {
  const { address: sender, at } = draft.record
  const { input, resumes } = taskOf(invocation, token.task)
  const { key, event, start }: Call<ActorEvent> = questionIn(input, "a message's")
  assertNames(draft, MESSAGE_NAMES, input)
  const target = addressOf(actorType, key)
  if (!beginsInFormat(draft, invocation, token.task, PAST_FORMAT_OF.recordedMessages)) return
  sendResult(draft, token, { status: 'done', output: undefined })
  // A task that a retry resumes has sent its message already.
  if (resumes) return
  // `mustArrive` turns a message that has no effect into a dead letter. A child's message to its own root is sent
  // without that field, since late and ignored events are normal between a parent and its children.
  const isFromChild = sender.startsWith(`${target}/`)
  send(draft, {
    kind: 'message',
    commandId: nextCommandId(draft),
    sender,
    target,
    at,
    event,
    ...(start !== undefined && { start: { input: start } }),
    ...(!isFromChild && { mustArrive: true }),
  })
}

/**
 * Marks the task as `asked`, and returns true. In the replay of an entry from before that format, it returns false, and
 * the task waits to be begun again later.
 */
function beginsInFormat(draft: Draft, invocation: Invocation, index: number, format: number): boolean {
  const { dueAt: _, ...task } = taskOf(invocation, index)
  const mayBegin = draft.format >= format
  const next: Task = mayBegin
    ? { ...task, state: 'asked' }
    : { ...task, state: 'waiting', dueAt: draft.record.at + FORMAT_WAIT_MS }
  replaceTask(draft, invocation, index, next)
  return mayBegin
}

const MESSAGE_NAMES = new OptionNames<Call<ActorEvent>>(
  'the input of sends',
  { key: true, event: true, start: true },
  { refused: { input: "use 'start'" } },
)

/**
 * Gives an overdue ask more time, and sends `checkAsk`, by which the shard of the asked actor decides whether the ask
 * times out. The task is due again when it has waited twice as long.
 */
export function extendAsk(draft: Draft, { token, asked }: OperationOf<'extendAsk'>): void {
  const invocation = invocationOf(draft, token)
  const { at } = draft.record
  const waitedMs = at - invocation.startedAt
  replaceTask(draft, invocation, token.task, { ...taskOf(invocation, token.task), dueAt: at + waitedMs })
  sendOperation(draft, asked, {
    type: 'checkAsk',
    token,
    timeoutMs: invocation.deadlineAt - invocation.startedAt,
  })
}

function call(draft: Draft, invocation: Invocation, replyTo: InvocationToken, source: AskSource): void {
  const { address: sender, at } = draft.record
  const task = taskOf(invocation, replyTo.task)
  const { key, event } = questionIn(task.input, "a call's")
  assertNames(draft, CALL_NAMES, task.input)
  const target = addressOf(source.actorType, key)
  if (!beginsInFormat(draft, invocation, replyTo.task, PAST_FORMAT_OF.actorCalls)) return
  const commandId = callIdOf(draft.record, invocation, replyTo.task)
  const { start: input } = task.input as Call<ActorEvent>
  const start = input === undefined ? {} : { start: { input } }
  send(draft, {
    kind: 'message',
    commandId,
    sender,
    target,
    at,
    event,
    ...start,
    isCall: true,
    ask: { replyTo, ...decidePatience(draft, source, PAST_FORMAT_OF.quarantinedAsks) },
  })
}

/**
 * Returns the command id of a call, which stays the same when a retry repeats the call. It ends with the
 * earliest time at which the call can have been sent.
 */
export function callIdOf(
  { address, incarnation }: ActorRecord,
  invocation: Invocation,
  index: number,
): string {
  const { epoch, startedAt } = invocation
  return taskOf(invocation, index).key ?? `${address}:${incarnation}.${epoch}.${index}@${startedAt}`
}

export function timeOfCall(id: string): number {
  return Number(id.slice(id.lastIndexOf('@') + 1))
}

const IN_CALLS = "set 'timeoutMs' in the options of calls()"
const CALL_NAMES = new OptionNames<Call<ActorEvent>>(
  'the input of calls',
  { key: true, event: true, start: true },
  { refused: { timeout: IN_CALLS, timeoutMs: IN_CALLS, input: "use 'start'" } },
)

const IN_ASKS = "set 'timeoutMs' in the options of asks()"
const QUESTION_NAMES = new OptionNames<Question<ActorEvent>>(
  'the input of asks',
  { key: true, event: true, argument: true },
  { refused: { timeout: IN_ASKS }, ignored: { timeoutMs: IN_ASKS } },
)

function questionIn(given: unknown, whose: string): Question<ActorEvent> {
  const { key, event } = fieldsOf(given)
  const expected = `${whose} input is { key, event }: expected`
  if (typeof key !== 'string') throw new TypeError(`${expected} a string key, found ${typeof key}`)
  if (typeof fieldsOf(event).type !== 'string')
    throw new TypeError(`${expected} an event with a type, found ${typeof event}`)
  return given as Question<ActorEvent>
}
