/**
 * The mutable state of an actor during one step, and the effects of that step. Discarded when the step fails, so that
 * a failure changes nothing; otherwise turned into a new instance.
 */

import { copyKnown, encodedLength, takePayload } from '../../../actors/codec/codec.js'
import { ERROR_BYTES_MAX } from '../../../actors/codec/error-value.js'
import { lengthMaxOf, SplitBytes, type StateBytes } from '../../../actors/codec/split-bytes.js'
import { ValueTooLargeError } from '../../../actors/errors/errors.js'
import type { Limits } from '../../../actors/limits/limits.js'
import { type Address, parentOf } from '../../../actors/model/address.js'
import { type Attributes, storedAttributes } from '../../../actors/model/attributes.js'
import type { ActorEvent, Command, InvocationToken } from '../../../actors/model/command.js'
import type { JournalEntry, PublishedEvent, RestartUpgrade } from '../../../actors/model/commit.js'
import { type Capacity, FIRST_FORMAT, FORMAT_OF, type FormatGate } from '../../../actors/model/formats.js'
import type {
  ActorStatus,
  Effect,
  LogLine,
  Policies,
  PolicyField,
  Step,
  StepContext,
  Stimulus,
  TaskSource,
} from '../../../actors/model/logic.js'
import {
  type ActorRecord,
  type Child,
  type Invocation,
  type ParentLink,
  type Quarantine,
  type RecentCommand,
  type Task,
  type Timer,
  withTask,
} from '../../../actors/model/record.js'
import type { TimerSortKey } from '../../../actors/model/sort-key.js'
import { appended } from '../../../actors/util/appended.js'
import { defined } from '../../../actors/util/defined.js'
import { type ById, withItem } from '../../../actors/util/shared-list.js'
import { runDeterministically, seedWithActor } from '../../../machines/index.js'
import {
  type ActorInstance,
  type Binding,
  copiedSnapshot,
  keptState,
  recordBytesOf,
} from './actor-instance.js'
import { pickValues, taskSource, withValues } from './policies.js'

/** A custom action or a log line of a workflow, to be run or written once after the commit. */
export type Act = CustomAction | { readonly address: Address; readonly line: LogLine }

/** With the fields of its step that the events need which it sends. */
export interface CustomAction extends Pick<Draft, 'address' | 'incarnation' | 'seq' | 'at' | 'trace'> {
  readonly name: string
  readonly run: () => void
}

export interface FailedAttempt {
  readonly activity: string
  /** Whether the step scheduled another attempt. */
  readonly retry: boolean
}

export interface MovedId {
  readonly command: RecentCommand
  /** How much longer it must be remembered. */
  readonly leftMs: number
}

/** See upgrade-at-restart.ts. */
export interface RestartUpgrader extends NonNullable<StepContext['upgrader']> {
  /** Carries out the effect `upgrade`. */
  apply(): void
}

const NO_BYTES = new Uint8Array()
const NONE: readonly never[] = []

export class Draft implements FormatGate {
  readonly address: Address
  binding: Binding
  readonly incarnation: number
  version: string
  readonly seq: number
  readonly position: number
  readonly at: number
  readonly child: ParentLink | undefined
  /** For a root that another actor started: the token under which its end is reported. */
  readonly link: InvocationToken | undefined
  readonly limits: Limits
  /** Trace context of the step, passed to the commands, timers and invocations that it creates. */
  readonly trace: string | undefined
  status: ActorStatus = 'active'
  state: unknown
  bytes: StateBytes = NO_BYTES
  timers: readonly Timer[] = NONE
  invocations: ById<Invocation> = NONE
  children: ById<Child> = NONE
  epoch = 0
  timer = 0
  recent: readonly RecentCommand[] = NONE
  hasOlderIds: true | undefined
  /** What the step moves from `recent` to the journal's index. */
  movedIds: readonly MovedId[] = NONE
  watchers: readonly InvocationToken[] = NONE
  terminated: string | undefined
  cancelled: string | undefined
  quarantine: Quarantine | undefined
  successor: readonly Command[] | undefined
  undelivered: readonly Command[] | undefined
  resumePoint: Uint8Array | undefined
  /** Commands to step next: those that the actor has held in quarantine, for its successor, or since it failed. */
  released: readonly Command[] = NONE
  /** Effects of the step. Most steps have few kinds, so each list is allocated when it gets its first item. */
  effects: readonly Effect[] = NONE
  sends: readonly Command[] = NONE
  published: readonly PublishedEvent[] = NONE
  acts: readonly Act[] = NONE
  /** Sort key of the command, when the parent's step set timers after sending it (actors/model/sort-key.ts). */
  place: TimerSortKey | undefined
  handled = true
  /** What the logic reports as thrown when it ends in an error. */
  thrown: unknown
  /** The mailbox of a workflow that has ended in this step. */
  unreceived: readonly ActorEvent[] | undefined
  /** Set when the command is a failed attempt of an activity. */
  failedAttempt: FailedAttempt | undefined
  outgoingBytes = 0
  /** For idempotency keys (key-hashes.ts): a live step has the first, a replay the second. */
  readonly storeId: string | undefined
  readonly recordedKeyHashes: string | undefined
  keyHashes = ''
  upgrader: RestartUpgrader | undefined
  #upgrade: RestartUpgrade | undefined
  readonly #recordedUpgrade: RestartUpgrade | undefined
  readonly #format: number
  #formatUsed = FIRST_FORMAT
  readonly #recordedPatches: readonly string[] | undefined
  #patches: readonly string[] = NONE
  readonly #recordedPolicies: Policies | undefined
  #policies: Policies | undefined
  readonly #recordedCapacity: Capacity | undefined
  #capacity: Capacity | undefined
  /** Estimated size of the record in bytes; measured exactly when the estimate exceeds the limit. */
  #weight = 0
  readonly #before: ActorInstance | undefined
  #attributes: Attributes | undefined

  constructor(
    of: ActorInstance | Creation,
    step: {
      position: number
      at: number
      limits: Limits
      format: number
      trace: string | undefined
      patches?: readonly string[] | undefined
      policies?: Policies | undefined
      capacity?: Capacity | undefined
      keyHashes?: string | undefined
      storeId?: string | undefined
      upgrade?: RestartUpgrade | undefined
    },
  ) {
    const before = 'record' in of ? of.record : of
    this.address = before.address
    this.binding = of.binding
    this.version = before.version
    this.child = before.child
    this.link = before.link
    this.position = step.position
    this.at = step.at
    this.limits = step.limits
    this.#format = step.format
    this.#recordedPatches = step.patches
    this.#recordedPolicies = step.policies
    this.#recordedCapacity = step.capacity
    this.storeId = step.storeId
    this.recordedKeyHashes = step.keyHashes
    this.#recordedUpgrade = step.upgrade
    this.trace = step.trace
    this.#before = 'record' in of ? of : undefined
    if ('record' in of) {
      const record = of.record
      this.incarnation = record.incarnation
      this.seq = record.seq + 1
      this.status = record.status
      this.state = of.state
      this.bytes = record.state
      this.timers = record.timers
      this.invocations = record.invocations
      this.children = record.children
      this.epoch = record.epoch
      this.timer = record.timer
      this.recent = record.recent
      this.hasOlderIds = record.hasOlderIds
      this.watchers = record.watchers ?? NONE
      this.terminated = record.terminated
      this.cancelled = record.cancelled
      this.quarantine = record.quarantine
      this.successor = record.successor
      this.undelivered = record.undelivered
      this.resumePoint = record.resumePoint
      this.#attributes = record.attributes
      this.#weight = of.weight
    } else {
      this.incarnation = step.position
      this.seq = of.seqBefore + 1
    }
  }

  get context(): StepContext {
    return {
      self: this.address,
      parent: parentOf(this.address) ?? this.link?.actor,
      seq: this.seq,
      at: this.at,
      seed: this.#seed,
      incarnation: this.incarnation,
      parentIncarnation: (this.child?.token ?? this.link)?.incarnation,
      epoch: this.epoch,
      formats: this,
      upgrader: this.upgrader,
    }
  }

  /** For code that a replay does not run, and that therefore must leave no mark on the entry. */
  get readOnlyContext(): StepContext {
    const { address: self, seq, at } = this
    return { self, parent: parentOf(self), seq, at, seed: seedOf(this.incarnation, seq) }
  }

  /** A workflow, the logic that has `cancel`, runs again from recorded seeds, also in a fork. So its seed names the actor. */
  get #seed(): number {
    const seed = seedOf(this.incarnation, this.seq)
    return this.binding.logic.cancel !== undefined && this.mayUse(FORMAT_OF.actorSeeds)
      ? seedWithActor(seed, this.address)
      : seed
  }

  get isStartEntry(): boolean {
    return this.#before === undefined
  }

  get effectsMax(): number {
    const { stepEffectsMax, format4StepEffectsMax } = this.limits
    return this.#format >= FORMAT_OF.queuedSteps
      ? stepEffectsMax
      : Math.min(stepEffectsMax, format4StepEffectsMax)
  }

  mayUse(format: number): boolean {
    if (format > this.#format) return false
    if (format > this.#formatUsed) this.#formatUsed = format
    return true
  }

  adoptsChange(change: string): boolean {
    if (this.#recordedPatches?.includes(change) === false) return false
    if (this.mayUse(FORMAT_OF.patches)) this.#patches = appended(this.#patches, change)
    return true
  }

  capacity(): Capacity | undefined {
    // Only a replay has recorded patches.
    if (this.#recordedPatches !== undefined) return this.#recordedCapacity
    const { actorInvocationsMax, actorChildrenMax, actorTimersMax } = this.limits
    // Events that were sent with a delay are timers too, which the logic does not know.
    const delayed = this.timers.length === 0 ? 0 : this.timers.reduce(countDelayed, 0)
    return [actorInvocationsMax, actorChildrenMax, actorTimersMax - delayed, this.effectsMax]
  }

  recordCapacity(): void {
    this.#capacity = this.capacity()
  }

  /** The source of an invocation's tasks, in which `fields` have the values that are in force for this step (policies.ts). */
  taskSource(src: string, fields: readonly PolicyField[]): TaskSource | undefined {
    const source = taskSource(this.binding.logic.source(src))
    const changed = this.binding.changedPolicies?.get(src)
    if (source === undefined) return undefined
    if (this.#recordedPolicies !== undefined) {
      const isBeforeUpgrade = this.#recordedUpgrade !== undefined && this.#upgrade === undefined
      const recorded = isBeforeUpgrade ? this.#recordedUpgrade!.policies : this.#recordedPolicies
      return withValues(source, { ...changed?.original, ...recorded?.[src] })
    }
    const read = changed && fields.filter(field => changed.fields.includes(field))
    if (changed === undefined || !read?.length) return source
    // Older members could not replay the new values.
    if (!this.mayUse(FORMAT_OF.changedPolicies)) return withValues(source, changed.original)
    this.#policies = { ...this.#policies, [src]: { ...this.#policies?.[src], ...pickValues(source, read) } }
    return source
  }

  /** The rest of the step runs on another version. */
  changeVersion(binding: Binding, upgrade: RestartUpgrade): void {
    this.binding = binding
    this.version = upgrade.version
    this.#upgrade = { ...upgrade, ...defined({ policies: this.#policies }) }
    this.#policies = undefined
  }

  /** Starts the actor with the initial state of its logic. Returns the effects, which the caller applies. */
  begin(input: unknown): readonly Effect[] {
    const { logic } = this.binding
    return this.#take(logic.initial(logic.copiesValues === true ? input : copyKnown(input), this.context))
  }

  /**
   * Passes a stimulus to the logic. It gets a copy, since user code may change it and the entry must hold the
   * original. Returns the effects, which the caller applies.
   */
  step(stimulus: Stimulus): readonly Effect[] {
    const { logic } = this.binding
    const needsCopy = logic.copiesValues !== true || stimulus.type !== 'done'
    const step = logic.step(this.state, needsCopy ? copyKnown(stimulus) : stimulus, this.context)
    this.handled = step.handled
    return this.#take(step)
  }

  /** Asks the logic to clean up and end. Returns the effects, which the caller applies. */
  cancel(): readonly Effect[] {
    return this.#take(this.binding.logic.cancel!(this.state, this.context))
  }

  /** Asks an `each` of children to resume those that have failed. Returns the effects, which the caller applies. */
  resumeFailedItems(): readonly Effect[] {
    return this.#take(this.binding.logic.items!.resumeFailed(this.state, this.context))
  }

  #take({
    state,
    effects,
    isUntouched,
    thrown,
    logs,
    unreceived,
    encoded,
  }: Step<unknown>): readonly Effect[] {
    if (logs !== undefined) for (const line of logs) this.act({ address: this.address, line })
    this.thrown = thrown
    this.unreceived = unreceived
    const { logic } = this.binding
    const before = this.#before
    if (state !== this.state) {
      this.state = state
      this.#weight -= lengthMaxOf(this.bytes)
      this.bytes = encoded ?? logic.encode(state)
      const lengthMax = lengthMaxOf(this.bytes)
      this.#weight += lengthMax
      this.status = logic.status(state)
      if (lengthMax > this.limits.stateBytesMax) this.#assertStateFits()
    } else if (isUntouched !== true && before !== undefined && before.state === state)
      this.state = keptState(before)
    // There is one set of effects in each step, so the lists are rarely joined.
    this.effects = this.effects.length === 0 ? effects : [...this.effects, ...effects]
    return effects
  }

  /** The head of a split state, a workflow's recorded steps, counts only toward the limit of the record. */
  #assertStateFits(): void {
    const { bytes } = this
    const { stateBytesMax } = this.limits
    const exempt =
      bytes instanceof SplitBytes && bytes.head.length > 0 && this.mayUse(FORMAT_OF.longRecordedSteps)
        ? bytes.head.length
        : 0
    if (lengthMaxOf(bytes) - exempt <= stateBytesMax) return
    const length = bytes.length - exempt
    if (
      length > stateBytesMax &&
      length > stateBytesMax + this.#errorBytesMax(FORMAT_OF.errorsBeyondStateLimit)
    )
      throw new ValueTooLargeError(this.address, 'its state', length, stateBytesMax)
  }

  /** An actor may always end in an error, so the error's size is allowed on top of a limit. */
  #errorBytesMax(format: number): number {
    return this.status === 'error' && this.mayUse(format) ? ERROR_BYTES_MAX : 0
  }

  /** Encodes and decodes a value, so that a live step and a replay see the same. @param isCopy whether it is such a value already @throws TooLargeError */
  stored(what: string, value: unknown, isCopy = false): unknown {
    if (value === undefined || value === null || typeof value === 'boolean') return value
    const { payloadBytesMax } = this.limits
    const taken = takePayload(value, isCopy)
    if (taken.bytes > payloadBytesMax)
      throw new ValueTooLargeError(this.address, what, taken.bytes, payloadBytesMax)
    this.#weight += taken.bytes
    return taken.value
  }

  /**
   * As `stored`, for a value that is sent or published. @throws TooLargeError also when all such values of the step
   * exceed their limit
   */
  outgoing(what: string, value: unknown): unknown {
    const { stepSendsBytesMax } = this.limits
    const before = this.#weight
    const stored = this.stored(what, value)
    this.outgoingBytes += this.#weight - before
    if (this.outgoingBytes > stepSendsBytesMax)
      throw new ValueTooLargeError(
        this.address,
        'all that one step sends and emits',
        this.outgoingBytes,
        stepSendsBytesMax,
      )
    return stored
  }

  /** Adds the size of a value that the record will hold. */
  addSize(value: unknown): void {
    this.#weight += encodedLength(value)
  }

  /** @throws TooLargeError when the record exceeds its limit. */
  assertFits(): void {
    const { recordBytesMax } = this.limits
    if (this.#weight <= recordBytesMax) return
    const { bytes: state, timers, invocations, quarantine, successor, undelivered } = this
    this.#weight = recordBytesOf({
      state,
      timers,
      invocations,
      ...defined({ quarantine, successor, undelivered }),
    })
    if (
      this.#weight <= recordBytesMax ||
      this.#weight <= recordBytesMax + this.#errorBytesMax(FORMAT_OF.errorsBeyondRecordLimit)
    )
      return
    const isMostlyRecorded = state instanceof SplitBytes && 2 * state.head.length > this.#weight
    const advice = isMostlyRecorded ? 'call continueAsNew to drop the recorded steps' : undefined
    throw new ValueTooLargeError(this.address, 'its record', this.#weight, recordBytesMax, advice)
  }

  send(command: Command): void {
    this.sends = appended(this.sends, this.trace === undefined ? command : { ...command, trace: this.trace })
  }

  publish(event: ActorEvent): void {
    const { address, seq, position, at } = this
    this.published = appended(this.published, { address, seq, position, at, event })
  }

  act(act: Act): void {
    this.acts = appended(this.acts, act)
  }

  /**
   * Computes the searchable attributes. The definition may have changed since an entry was written, so an error fails
   * a live step, but not a replay.
   */
  describe(isReplay: boolean): void {
    const { behavior, logic } = this.binding
    if (this.binding.hasNoCode) return
    const { attributes } = behavior
    if (attributes === undefined) this.#attributes = undefined
    if (attributes === undefined || this.child !== undefined) return
    const isSame = this.#before !== undefined && this.#before.record.state === this.bytes
    if ((isSame && this.#attributes !== undefined) || !this.mayUse(FORMAT_OF.attributes)) return
    try {
      const snapshot = copiedSnapshot(logic, this.bytes)
      const computed = runDeterministically(this.context, () => attributes.of(snapshot))
      this.#attributes = storedAttributes(computed, this.limits)
    } catch (error) {
      if (!isReplay) throw error
    }
  }

  /** Id for a command that this step sends; the same in every replay. */
  mintCommandId(): string {
    return `${this.address}.${this.incarnation}.${this.seq}.${this.sends.length}`
  }

  token(id: string, epoch: number, task: number, attempt: number): InvocationToken {
    return { actor: this.address, incarnation: this.incarnation, id, epoch, task, attempt }
  }

  /** Adds to the entry the format, the code changes and the policies that the step used, so that a replay uses the same. */
  withFormat(entry: Writable<JournalEntry>): JournalEntry {
    if (this.#formatUsed > FIRST_FORMAT) entry.format = this.#formatUsed
    if (this.#patches.length > 0) entry.patches = this.#patches
    if (this.#policies !== undefined) entry.policies = this.#policies
    if (this.binding.generation !== undefined) entry.generation = this.binding.generation
    if (this.#capacity !== undefined) entry.capacity = this.#capacity
    if (this.keyHashes !== '') entry.keyHashes = this.keyHashes
    if (this.#upgrade !== undefined) entry.upgrade = this.#upgrade
    return entry
  }

  finish(): ActorInstance {
    const record: Writable<ActorRecord> = {
      address: this.address,
      incarnation: this.incarnation,
      version: this.version,
      seq: this.seq,
      position: this.position,
      at: this.at,
      status: this.status,
      state: this.bytes,
      timers: this.timers,
      invocations: this.invocations,
      children: this.children,
      epoch: this.epoch,
      timer: this.timer,
      recent: this.recent,
    }
    if (this.binding.generation !== undefined) record.generation = this.binding.generation
    if (this.child !== undefined) record.child = this.child
    if (this.terminated !== undefined) record.terminated = this.terminated
    if (this.cancelled !== undefined) record.cancelled = this.cancelled
    if (this.quarantine !== undefined) record.quarantine = this.quarantine
    if (this.link !== undefined) record.link = this.link
    if (this.#attributes !== undefined) record.attributes = this.#attributes
    if (this.watchers.length > 0) record.watchers = this.watchers
    if (this.successor !== undefined) record.successor = this.successor
    if (this.hasOlderIds) record.hasOlderIds = true
    if (this.undelivered !== undefined) record.undelivered = this.undelivered
    if (this.resumePoint !== undefined) record.resumePoint = this.resumePoint
    return { record, state: this.state, binding: this.binding, weight: this.#weight }
  }
}

/**
 * The time of the step. Even if the clock was set back, an actor's time never decreases and a timer never fires
 * before its due time.
 */
export function timeOf(
  of: ActorInstance | Creation,
  command: Command,
  deps: { readonly now: number },
): number {
  const requestedAt = command.at ?? deps.now
  if (!('record' in of)) return Math.max(of.atBefore, requestedAt)
  const timer =
    command.kind === 'timer' ? of.record.timers.find(one => one.number === command.timer) : undefined
  // A timer whose step failed is parked with an infinite due time.
  const dueAt = timer !== undefined && Number.isFinite(timer.dueAt) ? timer.dueAt : requestedAt
  return Math.max(of.record.at, requestedAt, dueAt)
}

/** The beginning of the id of a timer for an event that was sent with a delay. */
export const DELAYED = 'delayed.'

function countDelayed(count: number, { id }: Timer): number {
  return id.startsWith(DELAYED) ? count + 1 : count
}

/** For building a value whose fields are otherwise read-only. */
export type Writable<T> = { -readonly [Field in keyof T]: T[Field] }

/** An actor that is about to be created. */
export interface Creation {
  readonly address: Address
  readonly binding: Binding
  readonly version: string
  readonly child: ParentLink | undefined
  readonly link?: InvocationToken | undefined
  /**
   * Sequence number of the last entry of an earlier actor at this address. Numbering continues from it, so that no
   * entry's name is used twice.
   */
  readonly seqBefore: number
  /** `at` of that entry: time at an address never decreases. */
  readonly atBefore: number
}

/**
 * The 32-bit seed for a step's randomness, derived from the identity of the entry: a replay gets the same seed
 * without storing it.
 */
function seedOf(incarnation: number, seq: number): number {
  let h = Math.imul(incarnation ^ 0x9e3779b9, 0x85ebca6b) ^ Math.imul(seq + 0x165667b1, 0xc2b2ae35)
  h ^= h >>> 15
  h = Math.imul(h, 0x2c1b3c6d)
  h ^= h >>> 12
  h = Math.imul(h, 0x297a2d39)
  return (h ^ (h >>> 15)) >>> 0
}

/**
 * Replaces one task of an invocation in the draft.
 */
export function replaceTask(
  draft: Pick<Draft, 'invocations'>,
  invocation: Invocation,
  index: number,
  task: Task,
): Invocation {
  const changed = withTask(invocation, index, task)
  draft.invocations = withItem(draft.invocations, changed)
  return changed
}
