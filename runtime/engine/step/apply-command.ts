/**
 * The step function: applies one command to one actor. Pure and synchronous; all effects are in the returned value.
 * Replaying an actor's entries through this function gives the same record.
 *
 * Invariant: it returns either a new instance with its entry, or leaves everything as it was.
 */

import { normalize, toErrorValue, toTracedError } from '../../../actors/codec/codec.js'
import { stackOf } from '../../../actors/codec/error-value.js'
import {
  AlreadyStartedError,
  type ErrorValue,
  InvalidEventError,
  NotHandledError,
  NotStartedError,
  OverloadedError,
  type PerdureError,
  type TracedErrorValue,
  UnavailableError,
} from '../../../actors/errors/errors.js'
import type { Limits } from '../../../actors/limits/limits.js'
import type { Address } from '../../../actors/model/address.js'
import type { Command, MessageCommand, StartCommand } from '../../../actors/model/command.js'
import type { JournalEntry } from '../../../actors/model/commit.js'
import { FIRST_FORMAT, FORMAT_OF } from '../../../actors/model/formats.js'
import type { EventStimulus } from '../../../actors/model/logic.js'
import { isInstance } from '../../../actors/model/record.js'
import {
  isResumption,
  isRevision,
  type ResumptionCommand,
  type RevisionCommand,
} from '../../../actors/model/revision.js'
import { isReservedType, runDeterministically } from '../../../machines/index.js'
import { type ActorInstance, copiedSnapshot } from './actor-instance.js'
import type { Application, Applied, StepDeps } from './application.js'
import { applyEffects, sendEvent, sendResult } from './apply-effects.js'
import { affects, applyOperation, duringQuarantine, isExternalCancel } from './apply-operation.js'
import { applyResult, awaits } from './apply-result.js'
import { resumed } from './apply-resume.js'
import { refusalOf, revise } from './apply-revision.js'
import type { Bindings } from './bindings.js'
import { childCreation, mayReopen, rootCreation } from './create-actor.js'
import { type Creation, DELAYED, Draft, timeOf, type Writable } from './draft.js'
import { coversState, digestOf } from './entry-digest.js'
import { failed } from './failed-step.js'
import { hold, isForSuccessor, releaseUndelivered } from './held-commands.js'
import { parseCommand } from './parse-command.js'
import { commandHash, inheritIds, remember, repetition, withoutId, withSentHash } from './recent-commands.js'
import { isOwnTimer } from './timer-command.js'
import { reportUnreceived } from './unreceived-events.js'
import { restartUpgrader } from './upgrade-at-restart.js'

export function applyCommand(
  before: ActorInstance | undefined,
  command: Command,
  deps: StepDeps,
): Application {
  const repeated = before === undefined ? undefined : repetition(before, command, deps.olderId)
  if (repeated !== undefined) return repeated
  if (isResumption(command)) return applyResumption(before, command, deps)
  if (isRevision(command)) return applyRevision(before, command, deps)
  if (before !== undefined && deps.format >= FORMAT_OF.successors && isForSuccessor(before.record, command))
    return hold(before, command, deps)
  const of = subject(before, command, deps)
  if ('kind' in of) return of
  const at = timeOf(of, command, deps)
  const { position, limits, format, patches, policies, capacity } = deps
  const draft = new Draft(of, {
    position,
    at,
    limits,
    format,
    trace: command.trace,
    patches,
    policies,
    capacity,
    keyHashes: deps.keyHashes,
    storeId: deps.storeId,
    upgrade: deps.upgrade,
  })
  if (before !== undefined && draft.isStartEntry) inheritIds(draft, before.record)
  draft.upgrader = restartUpgrader(draft, deps)
  let parsed = command
  try {
    if (deps.isReplay !== true && draft.status === 'active')
      parsed = withSentHash(parseCommand(command, of.binding, draft), command, draft)
  } catch (error) {
    // A parent waits for its child, and gets the error of a failed start.
    if (command.kind === 'operator') return failed(of, command, at, deps, toTracedError(error))
    return { kind: 'refused', error: error as PerdureError }
  }
  const refusal = deps.isReplay === true ? undefined : refusalIn(draft, parsed)
  if (refusal !== undefined) return { kind: 'refused', error: refusal }
  try {
    perform(draft, parsed)
    complete(before, draft, deps)
  } catch (error) {
    return failed(of, command, at, deps, toTracedError(error))
  }
  const { unhandled } = draft.binding.behavior
  if (!draft.handled && command.kind === 'message' && unhandled === 'refuse' && deps.isReplay !== true)
    return {
      kind: 'refused',
      error: new NotHandledError(
        draft.address,
        command.event.type,
        stateValueOf('record' in of ? of : undefined),
      ),
    }
  return applied('record' in of ? of : undefined, draft, parsed, deps.digest ?? needsDigest(draft))
}

/** Why the command must not be stored: other members could not read it, or the actor's logic refuses its event. */
function refusalIn(draft: Draft, command: Command): PerdureError | undefined {
  const { address, binding } = draft
  const isCall = command.kind === 'message' && command.isCall === true
  if ((isCall || isExternalCancel(command)) && !draft.mayUse(FORMAT_OF.callsAndCancels))
    return new UnavailableError(
      `'${isCall ? 'call' : 'cancel'}' is unavailable until all members of the cluster are upgraded`,
      address,
      false,
    )
  const newer = command.kind === 'start' ? binding.behavior.newerInput?.(command.input) : undefined
  if (newer !== undefined && !draft.mayUse(FORMAT_OF.batchFilters))
    return new UnavailableError(
      `'${newer}' is unavailable until all members of the cluster are upgraded`,
      address,
      false,
    )
  if (command.kind !== 'message') return undefined
  if (isCall && binding.logic.refusal === undefined)
    return new InvalidEventError(address, "a workflow for 'call'", "another kind of actor: use 'ask'")
  if (isCall && command.delayMs !== undefined)
    return new InvalidEventError(address, 'no delay with a call', `${command.delayMs} ms`)
  return binding.logic.refusal?.(draft.state, stimulusOf(command), draft.readOnlyContext)
}

function stimulusOf(command: MessageCommand): EventStimulus {
  const { event, isCall, commandId: id } = command
  return isCall === true
    ? { type: 'event', event, call: { id, hash: commandHash(command) } }
    : { type: 'event', event }
}

/** Computes the attributes and checks the limits. @throws what fails the step */
function complete(before: ActorInstance | undefined, draft: Draft, deps: StepDeps): void {
  if (before?.record.undelivered !== undefined) releaseUndelivered(draft, before.record)
  draft.describe(deps.isReplay === true)
  draft.assertFits()
  if (draft.sends.length > deps.sendsMax)
    throw new OverloadedError(
      'the queue of commands sent by actors',
      deps.limits.pendingCommandsMax,
      draft.address,
    )
  if (draft.sends.length > 0 && draft.outgoingBytes > deps.sendsBytesMax)
    throw new OverloadedError(
      'the queue of commands sent by actors (bytes)',
      deps.limits.pendingBytesMax,
      draft.address,
    )
}

function applyRevision(
  before: ActorInstance | undefined,
  command: RevisionCommand,
  deps: StepDeps,
): Application {
  try {
    const revised = revise(before, command, deps)
    if (revised === undefined) return { kind: 'existing' }
    revised.draft.mayUse(FORMAT_OF.revisions)
    complete(before, revised.draft, deps)
    return applied(before, revised.draft, revised.recorded, true)
  } catch (error) {
    return { kind: 'refused', error: refusalOf(command, error) }
  }
}

function applyResumption(
  before: ActorInstance | undefined,
  command: ResumptionCommand,
  deps: StepDeps,
): Application {
  if (before === undefined) return { kind: 'refused', error: new NotStartedError(command.target) }
  try {
    const step = { ...deps, at: timeOf(before, command, deps), trace: command.trace, perform }
    const draft = resumed(before, command.order, step)
    complete(before, draft, deps)
    return applied(before, draft, command, true)
  } catch (error) {
    return { kind: 'refused', error: refusalOf(command, error) }
  }
}

/** Records a command as failed without running the actor's logic. */
export function failCommand(
  before: ActorInstance | undefined,
  command: Command,
  deps: StepDeps,
  error: ErrorValue,
): Application {
  const repeated = before === undefined ? undefined : repetition(before, command, deps.olderId)
  if (repeated !== undefined) return repeated
  const of = subject(before, command, deps)
  if (!('kind' in of)) return failed(of, command, timeOf(of, command, deps), deps, error)
  if (before !== undefined || of.kind !== 'refused') return of
  const deadLetter = { position: deps.position, at: command.at ?? deps.now, command, error }
  return { kind: 'startFailed', error, deadLetter, sends: [] }
}

/**
 * Replays a journal entry. A failed step is not run again, since its result is known. Limits that could fail a step
 * are ignored: the step was within the limits of its time.
 */
export function replay(
  before: ActorInstance | undefined,
  entry: JournalEntry,
  bindings: Bindings,
  limits: Limits,
): Application {
  const deps: StepDeps = {
    position: entry.position,
    now: entry.at,
    limits: withoutStepBounds(limits),
    bindings,
    format: entry.format ?? FIRST_FORMAT,
    sendsMax: Number.POSITIVE_INFINITY,
    sendsBytesMax: Number.POSITIVE_INFINITY,
    digest: coversState(entry),
    isReplay: true,
    patches: entry.patches ?? [],
    policies: entry.policies ?? {},
    capacity: entry.capacity,
    keyHashes: entry.keyHashes,
    upgrade: entry.upgrade,
  }
  const version = versionBegunBy(entry)
  if (version !== undefined)
    bindings.assertCode({ address: entry.address, version, generation: entry.generation })
  // The held command is stored unchanged: adding a time to it would make the record differ.
  if (entry.outcome === 'held' && before !== undefined) return hold(before, entry.command, deps)
  const command = { ...entry.command, at: entry.at }
  const instance = before && withoutId(before, command)
  if (entry.outcome === 'failed' && instance !== undefined)
    return failed(instance, command, entry.at, deps, entry.error!)
  return applyCommand(instance, command, deps)
}

/** The version that the actor has from this entry on, if the entry sets one. */
export function versionBegunBy({ command, upgrade }: JournalEntry): string | undefined {
  if (upgrade !== undefined) return upgrade.version
  if (command.kind !== 'operator') return command.kind === 'start' ? command.version : undefined
  return 'version' in command.order ? command.order.version : undefined
}

/** Not Infinity: V8 would change the layout of all limits for it, and discard all optimized code that reads one. */
const UNLIMITED = 2 ** 31 - 1

const unlimitedBy = new WeakMap<Limits, Limits>()

/** The limits without those that can fail a step. */
function withoutStepBounds(limits: Limits): Limits {
  let found = unlimitedBy.get(limits)
  if (found === undefined) {
    const max = UNLIMITED
    found = {
      ...limits,
      stateBytesMax: max,
      recordBytesMax: max,
      payloadBytesMax: max,
      stepSendsBytesMax: max,
      stepEffectsMax: max,
      format4StepEffectsMax: max,
      actorTimersMax: max,
      actorInvocationsMax: max,
      actorChildrenMax: max,
      childDepthMax: max,
      eachItemsMax: max,
    }
    unlimitedBy.set(limits, found)
  }
  return found
}

/**
 * The actor that the command applies to: an existing instance or one to create. If there is neither, the result of
 * the command.
 */
function subject(
  before: ActorInstance | undefined,
  command: Command,
  deps: StepDeps,
): ActorInstance | Creation | Application {
  if (command.kind === 'operator' && command.order.type === 'spawn')
    return childCreation(before, command, deps)
  if (command.kind === 'operator' && command.order.type === 'watch' && before?.record.status !== 'active')
    return { kind: 'refused', error: new NotStartedError(command.target), isKept: true }
  if (before === undefined) return rootCreation(command, deps)
  if (command.kind === 'start')
    return deps.isReplay === true || mayReopen(before.record, deps)
      ? rootCreation(command, deps, before)
      : existing(before, command)
  // Refused as if there were no actor, so that the batch starts one.
  if (command.kind === 'message' && command.start !== undefined && deps.isReplay !== true)
    if (deps.isJustStarted !== true && mayReopen(before.record, deps)) return rootCreation(command, deps)
  // A selector belongs to the actor's version.
  if (before.binding.hasNoCode && command.kind === 'message' && command.ask !== undefined)
    deps.bindings.assertCode(before.record)
  return isCurrent(before, command, deps)
    ? (duringQuarantine(before, command) ?? before)
    : { kind: 'dropped' }
}

/** A start has no effect on an existing actor. An actor that waits for the end of the one it starts gets an error instead. */
function existing({ record }: ActorInstance, { link }: StartCommand): Application {
  if (link === undefined) return { kind: 'existing' }
  return { kind: 'refused', error: new AlreadyStartedError(record.address, record.status), isKept: true }
}

function isCurrent(instance: ActorInstance, command: Command, { isReplay }: StepDeps): boolean {
  if (command.kind === 'result') return awaits(instance, command)
  // Earlier versions also applied timers of a previous child at the same address; their entries are replayed
  // unchanged.
  if (command.kind === 'timer') {
    const { status, timers } = instance.record
    const isSet = status === 'active' && timers.some(one => one.number === command.timer)
    return isSet && (isReplay === true || isOwnTimer(instance.record, command))
  }
  if (command.kind === 'operator') return affects(instance, command.order)
  if (command.kind === 'message' && command.instance !== undefined)
    return isInstance(instance.record, command.instance)
  return true
}

function perform(draft: Draft, command: Command): void {
  switch (command.kind) {
    case 'start':
      if (command.isDetached === true && draft.mayUse(FORMAT_OF.detachedStarts))
        sendResult(draft, command.link!, { status: 'done', output: undefined })
      return applyEffects(draft, draft.begin(command.input))
    case 'message':
      return performMessage(draft, command)
    case 'timer':
      return performTimer(draft, command.timer)
    case 'result': {
      const meaning = applyResult(draft, command)
      if (meaning !== 'bookkeeping') applyEffects(draft, draft.step(meaning.stimulus))
      return
    }
    case 'operator':
      return applyOperation(draft, command.order)
  }
}

function performMessage(draft: Draft, command: MessageCommand): void {
  if (isReservedType(command.event.type)) throw new Error(`event type '${command.event.type}' is reserved`)
  draft.place = command.place
  if (draft.status !== 'active') draft.handled = false
  else if (command.delayMs === undefined) applyEffects(draft, draft.step(stimulusOf(command)))
  else
    applyEffects(draft, [
      { type: 'timer', id: DELAYED + command.commandId, delayMs: command.delayMs, event: command.event },
    ])
  const { ask } = command
  if (ask !== undefined)
    sendResult(draft, ask.replyTo, { status: 'done', output: select(draft, ask.selector, ask.argument) })
}

function select(draft: Draft, name: string, argument: unknown): unknown {
  const { selectors } = draft.binding.behavior
  const selector = Object.hasOwn(selectors, name) ? selectors[name] : undefined
  if (selector === undefined)
    throw new Error(`no selector '${name}': expected one of ${Object.keys(selectors).join(', ') || 'none'}`)
  const snapshot = copiedSnapshot(draft.binding.logic, draft.bytes)
  return draft.stored(
    `what '${name}' selects`,
    runDeterministically(draft.context, () => selector(snapshot, draft.at, normalize(argument))),
  )
}

function performTimer(draft: Draft, number: number): void {
  const timer = draft.timers.find(one => one.number === number)!
  draft.timers = draft.timers.filter(one => one !== timer)
  if (timer.to === undefined)
    applyEffects(draft, draft.step({ type: 'timer', id: timer.id, event: timer.event }))
  else sendEvent(draft, timer.to, timer.event, timer.instance)
}

function applied(
  before: ActorInstance | undefined,
  draft: Draft,
  command: Command,
  withDigest: boolean,
): Applied {
  const outcome = draft.handled ? 'applied' : 'unhandled'
  const isForFailed = before?.record.status === 'error' && command.kind === 'message'
  // The sender may send the event again once the actor is retried.
  if (!(isForFailed && draft.mayUse(FORMAT_OF.undeliveredCommands))) remember(draft, command, undefined)
  const instance = draft.finish()
  const value =
    before !== undefined && before.state === instance.state ? undefined : changedValue(before, instance)
  const { address, seq, position, at } = draft
  const recorded = recordedForm(command, draft)
  const entry: Writable<JournalEntry> =
    value === undefined
      ? { address, seq, position, at, command: recorded, outcome }
      : { address, seq, position, at, command: recorded, outcome, value }
  const digest = digestOf(draft, withDigest)
  if (digest !== undefined) entry.digest = digest
  const endedIn =
    draft.status === 'error' && (before?.record.status !== 'error' || isRetryOf(command))
      ? endingError(draft, command)
      : undefined
  if (endedIn !== undefined && draft.mayUse(FORMAT_OF.endingErrors)) entry.error = endedIn
  const unreceivedCount = before === undefined ? 0 : reportUnreceived(before.record, draft, entry)
  return {
    kind: 'applied',
    instance,
    entry: draft.withFormat(entry),
    sends: draft.sends,
    published: draft.published,
    acts: draft.acts,
    outgoingBytes: draft.outgoingBytes,
    released: draft.released,
    movedIds: draft.movedIds,
    endedIn,
    failedAttempt: draft.failedAttempt,
    unreceivedCount,
  }
}

/** An actor may fail again in the step that resumes it. */
function isRetryOf(command: Command): boolean {
  return isResumption(command) && command.order.type !== 'prepareResume'
}

/** A start is recorded with its version, and a failed attempt with `retry` only if another one follows. */
function recordedForm(command: Command, { version, failedAttempt }: Draft): Command {
  if (command.kind === 'start') return Object.assign({}, command, { version })
  if (command.kind !== 'result' || command.outcome.status !== 'error') return command
  // A report from outside stays as it is: the record holds its hash.
  const isLast = command.outcome.retry && failedAttempt?.retry === false && command.sender !== undefined
  return isLast ? { ...command, outcome: { ...command.outcome, retry: false } } : command
}

/** The error in which the step ended the actor. If an activity threw it, it has the activity's stack. */
function endingError(draft: Draft, command: Command): TracedErrorValue {
  const error = toErrorValue(draft.binding.logic.snapshot(draft.state).error)
  const failure =
    command.kind === 'result' && command.outcome.status === 'error' ? command.outcome : undefined
  const isPassedOn = failure?.error.name === error.name && failure.error.message === error.message
  return { ...error, stack: (isPassedOn ? failure.stack : undefined) ?? stackOf(draft.thrown ?? error) }
}

/** Entries at which the record is stored always have a digest of their state, the others by sampling. */
function needsDigest({ address, seq, limits, binding }: Draft): boolean {
  if (binding.hasNoCode) return false
  return seq % binding.behavior.snapshotEvery === 0 || isSampled(address, seq, limits.digestEvery)
}

function stateValueOf(instance: ActorInstance | undefined): unknown {
  return instance === undefined ? undefined : instance.binding.logic.snapshot(instance.state).value
}

function changedValue(before: ActorInstance | undefined, after: ActorInstance): unknown {
  const value = stateValueOf(after)
  return before !== undefined && isSameValue(stateValueOf(before), value) ? undefined : value
}

function isSameValue(one: unknown, other: unknown): boolean {
  if (one === other) return true
  if (!isNested(one) || !isNested(other)) return false
  const keys = Object.keys(one)
  const others = Object.keys(other)
  if (keys.length !== others.length) return false
  for (let index = 0; index < keys.length; index++) {
    const key = keys[index]!
    if (key !== others[index] || !isSameValue(one[key], other[key])) return false
  }
  return true
}

function isNested(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null
}

/**
 * Selects the entries that carry a digest besides those with a snapshot: one in every `every` entries of an actor.
 * The first one depends on a hash of the address, so that actors with few entries are sampled too, and every run
 * selects the same entries.
 */
function isSampled(address: Address, seq: number, every: number): boolean {
  return every === 1 || (seq + offsetOf(address)) % every === 0
}

function offsetOf(address: Address): number {
  let hash = 0
  for (let index = 0; index < address.length; index++)
    hash = Math.imul(hash ^ address.charCodeAt(index), 0x5bd1e995)
  return (hash ^ (hash >>> 15)) >>> 0
}
