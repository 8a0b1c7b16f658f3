/** A handle on one actor: turns calls into commands, waits for their results, and streams its published events. It holds no state of the actor. */

import type { AnyActorLogic, EmittedFrom, EventFromLogic, InputFrom, OutputFrom, Subscription } from 'xstate'
import { ownCopy, toErrorValue } from '../../../actors/codec/codec.js'
import {
  heldIn,
  InvalidEventError,
  LaterEntryError,
  NotStartedError,
  PerdureError,
  RemovedError,
  StepFailedError,
} from '../../../actors/errors/errors.js'
import { stepFailed } from '../../../actors/errors/wire-error.js'
import { TIMEOUT_MS_MAX } from '../../../actors/limits/limits.js'
import { type Address, childAddress, parentOf, rootOf } from '../../../actors/model/address.js'
import type { ActorEvent, MessageCommand, StartCommand } from '../../../actors/model/command.js'
import { type Behavior, behavior } from '../../../actors/model/definition.js'
import type { ActorLogic } from '../../../actors/model/logic.js'
import { isWorkInProgress } from '../../../actors/model/revision.js'
import type { Duration } from '../../../actors/options/duration.js'
import type { OptionNames } from '../../../actors/options/option-names.js'
import type { AppliedCommand } from '../../../actors/ports/inbox.js'
import { onAbort } from '../../../actors/util/listeners.js'
import type { ActorDefinition } from '../../../machines/index.js'
import { assertKnownState, matchesUntil } from '../../engine/step/until.js'
import { admitReason } from './admission.js'
import { callOptions } from './call-options.js'
import { durableSnapshot, selected } from './durable-snapshot.js'
import { firstFromNow, neverFor, type StateCondition } from './first-state.js'
import { parseEventId } from './resumed-events.js'
import {
  callWorkflow,
  endCommand,
  firstLater,
  heldReceipt,
  inOrder,
  type MessageOptions,
  messageCommand,
  type Recipient,
  receipt,
  startCommand,
  submitInOrder,
  submitWithin,
  waitForState,
} from './sending.js'
import { type ActorService, type CommittedState, isErased, STORED } from './service.js'
import { changesOf } from './states.js'
import type {
  ActorHandle,
  Applied,
  DurableSnapshot,
  HistoryEntry,
  PendingWork,
  Receipt,
  Until,
  Wait,
} from './types.js'

type ToSnapshot<L extends AnyActorLogic> = (committed: CommittedState) => DurableSnapshot<L>
type Predicate<L extends AnyActorLogic> = (snapshot: DurableSnapshot<L>) => boolean

/** The state that a call waits for, and when the call began. */
type Begun<L extends AnyActorLogic> = StateCondition<DurableSnapshot<L>> & { readonly began: number }

type Given = StartCommand | MessageCommand

type Selected<S, K extends keyof S> = S[K] extends (...args: never[]) => infer R ? R : never

export class LocalActorHandle<L extends AnyActorLogic, S> implements ActorHandle<L, S> {
  readonly id: `${string}/${string}`
  readonly #service: ActorService
  readonly #to: Recipient
  readonly #toSnapshot: ToSnapshot<L>

  /** @param toSnapshot converts the actor's states into the snapshots that users get */
  constructor(
    address: Address,
    behavior: Behavior,
    service: ActorService,
    toSnapshot: ToSnapshot<L> = durableSnapshot<L>,
  ) {
    this.id = address as `${string}/${string}`
    this.#service = service
    this.#to = { address, behavior, service }
    this.#toSnapshot = toSnapshot
  }

  child<C extends AnyActorLogic, N>(definition: ActorDefinition<C, N>, id: string): ActorHandle<C, N> {
    const { logic, ...rest } = definition[behavior]
    // Inputs and events of a child are checked by its own machine, not by a schema here.
    const child = { ...rest, logic, checkEvent: () => undefined, retainMs: this.#to.behavior.retainMs }
    const toSnapshot: ToSnapshot<C> = committed => durableSnapshot<C>(readBy(logic, committed))
    return new LocalActorHandle<C, N>(childAddress(this.id, id), child, this.#service, toSnapshot)
  }

  async start(
    input: InputFrom<L>,
    options: Wait & { id?: string; until?: Until<L> } = {},
  ): Promise<Applied<L> & { created: boolean }> {
    this.#assertNames(callOptions.start, options)
    if (parentOf(this.id) !== undefined)
      throw new InvalidEventError(this.id, 'a root actor: children are started by their parent', 'a child')
    const condition = this.#conditionOf(options.until)
    const command = startCommand(this.#to, input, options)
    let applied: AppliedCommand
    try {
      applied = await this.#submitted(command, options, condition === undefined ? STORED : undefined)
    } catch (error) {
      if (heldIn(error) === undefined) throw error
      return heldStart(await command, error)
    }
    const { handled, created } = applied
    const snapshot =
      atOnce(this.#toSnapshot(applied), condition) ?? (await this.#later(applied, condition!, options))
    return { handled, snapshot, created, ...receipt(applied) }
  }

  async send(
    event: EventFromLogic<L>,
    options: { id?: string; start?: InputFrom<L>; delayMs?: Duration } = {},
  ): Promise<Receipt> {
    this.#assertNames(callOptions.send, options)
    const command = messageCommand(this.#to, event, withStart(this.#to, options))
    try {
      return receipt(await submitInOrder(this.#to, command, STORED))
    } catch (error) {
      if (heldIn(error) === undefined) throw error
      return heldReceipt(await command, error)
    }
  }

  async ask(
    event: EventFromLogic<L>,
    options: Wait & { id?: string; start?: InputFrom<L>; until?: Until<L> } = {},
  ): Promise<Applied<L>> {
    this.#assertNames(callOptions.ask, options)
    const condition = this.#conditionOf(options.until)
    const applied = await this.#submitted(
      messageCommand(this.#to, event, withStart(this.#to, options)),
      options,
    )
    const { handled } = applied
    const snapshot =
      atOnce(this.#toSnapshot(applied), condition) ?? (await this.#later(applied, condition!, options))
    return { handled, snapshot, ...receipt(applied) }
  }

  async call(event: EventFromLogic<L>, options: Wait & { id?: string; start?: InputFrom<L> } = {}) {
    this.#assertNames(callOptions.call, options)
    return (await callWorkflow(this.#to, event, withStart(this.#to, options))).reply as never
  }

  /** Not async: a closure for each command would live as long as the command. */
  #submitted(
    command: Given | Promise<Given>,
    options: Wait & { until?: Until<L> },
    otherwise?: typeof STORED,
  ): ReturnType<ActorService['submit']> {
    return submitWithin(
      this.#to,
      command,
      options,
      typeof options.until === 'string' ? options.until : otherwise,
    )
  }

  /** The first state after the command's that matches. */
  #later(
    applied: AppliedCommand,
    condition: Begun<L>,
    { timeoutMs, signal }: Wait,
  ): Promise<DurableSnapshot<L>> {
    return firstLater(this.#to, applied, condition, { timeoutMs, signal, began: condition.began })
  }

  /** @throws InvalidEventError for a string that matches no state. */
  #conditionOf(until: Until<L> | undefined): Begun<L> | undefined {
    if (until === undefined) return undefined
    const { behavior } = this.#to
    const path = typeof until === 'string' ? until : undefined
    const matches = path === undefined ? until : matchesUntil(this.id, path)
    if (path !== undefined) assertKnownState(this.id, path, behavior)
    // A child's snapshot shows the version of its root.
    const isRoot = parentOf(this.id) === undefined
    return {
      toSnapshot: this.#toSnapshot,
      matches: matches as Predicate<L>,
      isEnd: until === hasEnded,
      never: neverFor(this.id, path, isRoot ? behavior : undefined),
      began: this.#service.clock.elapsed(),
    }
  }

  async select<K extends keyof S>(name: K, ...[argument]: readonly unknown[]) {
    return (await selected(this.#to, String(name), argument, this.#toSnapshot)) as Selected<S, K>
  }

  async getSnapshot(options: { atSeq?: number } = {}): Promise<DurableSnapshot<L> | undefined> {
    this.#assertNames(callOptions.getSnapshot, options)
    const committed = await this.#service.getState(this.id, options.atSeq)
    return committed && this.#toSnapshot(committed)
  }

  async waitFor(until: Until<L>, options: Wait = {}): Promise<DurableSnapshot<L>> {
    this.#assertNames(callOptions.waitFor, options)
    const condition = this.#conditionOf(until)!
    const isRetained = Number.isFinite(this.#to.behavior.retainMs)
    return firstFromNow(this.id, this.#service, condition, waitForState(this.#to, options), isRetained)
  }

  async output(options: Wait = {}): Promise<OutputFrom<L>> {
    this.#assertNames(callOptions.output, options)
    // A workflow may take years; for others the timeout is that of every wait.
    const { behavior, service } = this.#to
    const { timeoutMs = behavior.kind === 'workflow' ? TIMEOUT_MS_MAX : undefined, signal } = options
    const ended = await this.waitFor(hasEnded, { timeoutMs, signal })
    const { status, output, error } = ended as unknown as {
      status: string
      output: OutputFrom<L>
      error: unknown
    }
    if (status === 'done') return output
    if (status === 'error') throw stepFailed(this.id, ended.seq, toErrorValue(error))
    if (await isErased(rootOf(this.id), service)) throw new RemovedError(this.id)
    throw new StepFailedError(this.id, ended.seq, `it was ${status}`)
  }

  subscribe(listener: (snapshot: DurableSnapshot<L>) => void): Subscription {
    return { unsubscribe: this.#service.follow(this.id, committed => listener(this.#toSnapshot(committed))) }
  }

  changes(options: { afterSeq?: number; signal?: AbortSignal } = {}): AsyncIterable<DurableSnapshot<L>> {
    this.#assertNames(callOptions.changes, options)
    return converted(changesOf(this.id, this.#service, options), this.#toSnapshot)
  }

  events(options: { after?: string; signal?: AbortSignal } = {}): ReturnType<ActorHandle<L, S>['events']> {
    this.#assertNames(callOptions.events, options)
    return eventsOf(this.id, this.#service, options) as ReturnType<ActorHandle<L, S>['events']>
  }

  on<T extends EmittedFrom<L>['type']>(
    type: T,
    listener: (event: Extract<EmittedFrom<L>, { type: T }>) => void,
  ): Subscription {
    // A promise from an async listener is passed on, so that its rejection is reported. All listeners get the same event.
    const unsubscribe = this.#service.followEvents(this.id, event =>
      event.type === type ? listener(ownCopy(event) as Extract<EmittedFrom<L>, { type: T }>) : undefined,
    )
    return { unsubscribe }
  }

  async *history(options: { afterSeq?: number } = {}): AsyncIterable<HistoryEntry> {
    this.#assertNames(callOptions.history, options)
    yield* this.#service.entries(this.id, options.afterSeq ?? 0)
  }

  async cancel(reason: string, options: { id?: string } = {}): Promise<Receipt> {
    this.#assertNames(callOptions.cancel, options)
    return receipt(await submitInOrder(this.#to, endCommand('cancel', this.#to, reason, options)))
  }

  async terminate(reason: string): Promise<Receipt> {
    return receipt(await submitInOrder(this.#to, endCommand('terminate', this.#to, reason)))
  }

  async erase(options: { wait?: boolean } = {}): ReturnType<ActorService['erase']> {
    this.#assertNames(callOptions.erase, options)
    const { wait = false } = options
    return inOrder(this.#to, { address: this.id, wait }, request => this.#service.erase(request))
  }

  async retry(): Promise<number> {
    return (await inOrder(this.#to, { address: this.id }, request => this.#service.api!.retry(request))).begun
  }

  async quarantine(reason: string): Promise<Receipt> {
    const { api, limits } = this.#service
    const request = { address: this.id, reason: admitReason(this.id, reason, limits) }
    return inOrder(this.#to, request, given => api!.quarantine(given))
  }

  async release(): Promise<Receipt> {
    return inOrder(this.#to, { address: this.id }, request => this.#service.api!.release(request))
  }

  async pending(): Promise<readonly PendingWork[]> {
    const committed = await this.#service.getState(this.id)
    if (committed === undefined) throw new NotStartedError(this.id)
    const beats = new Map(
      committed.heartbeats?.map(({ id, task = 0, details }) => [`${task} ${id}`, details]),
    )
    return (committed.waiting?.().pending ?? []).map(({ id, src, state, attempt, task, error, dueAt }) => {
      const heartbeat = beats.get(`${task ?? 0} ${id}`)
      return {
        ...{ id, src, state, attempt },
        ...(task !== undefined && { task }),
        ...(error !== undefined && { lastError: ownCopy(error) }),
        ...(heartbeat !== undefined && { heartbeat: ownCopy(heartbeat) }),
        ...(state === 'waiting' && { nextAt: new Date(dueAt!) }),
      }
    })
  }

  async reset(to: Parameters<ActorHandle<L, S>['reset']>[0]): Promise<Applied<L>> {
    this.#assertNames(callOptions.reset, to)
    const request = { ...to, address: this.#root }
    return this.#revised(await inOrder(this.#to, request, given => this.#service.revisions.reset(given)))
  }

  async fork(key: string, from?: Parameters<ActorHandle<L, S>['fork']>[1]): Promise<Applied<L>> {
    this.#assertNames(callOptions.fork, from)
    const request = { ...from, key, address: this.#root }
    return this.#revised(await inOrder(this.#to, request, given => this.#service.revisions.fork(given)))
  }

  async upgrade(options: { timeoutMs?: Duration; id?: string } = {}): Promise<Applied<L>> {
    this.#assertNames(callOptions.upgrade, options)
    const { clock, revisions } = this.#service
    const request = { ...options, address: this.#root, version: this.#to.behavior.version }
    const deadline = clock.elapsed() + waitForState(this.#to, options).timeoutMs
    // The owner waits only a few seconds for each request.
    for (;;) {
      try {
        const timeoutMs = Math.max(0, Math.ceil(deadline - clock.elapsed()))
        return this.#revised(
          await inOrder(this.#to, { ...request, timeoutMs }, given => revisions.upgrade(given), options),
        )
      } catch (error) {
        if (!isWorkInProgress(error) || clock.elapsed() >= deadline) throw error
      }
    }
  }

  #assertNames(names: OptionNames<never>, options: unknown): void {
    names.assertForCall(options, this.id, this.#service.logger)
  }

  get #root(): Address {
    if (parentOf(this.id) === undefined) return this.id
    throw new InvalidEventError(this.id, 'a root actor to reset, fork or upgrade', 'a child')
  }

  #revised(applied: AppliedCommand): Applied<L> {
    return { handled: applied.handled, snapshot: this.#toSnapshot(applied), ...receipt(applied) }
  }
}

/** `snapshot` is not enumerable, so that the result can be copied and logged. @throws any error but `CommandHeldError` */
function heldStart<Started>(command: StartCommand, error: unknown): Started {
  const started = { handled: true, ...heldReceipt(command, error), created: heldIn(error)!.isFirst }
  return Object.defineProperty(started, 'snapshot', {
    get: () => {
      throw error
    },
  }) as Started
}

/** Converts each item when it is requested. */
async function* converted<Item, Converted>(
  items: AsyncGenerator<Item>,
  toSnapshot: (item: Item) => Converted,
): AsyncGenerator<Converted> {
  for await (const item of items) yield toSnapshot(item)
}

/** The state after the command, if that is what the caller waits for. */
function atOnce<L extends AnyActorLogic>(
  snapshot: DurableSnapshot<L>,
  condition: StateCondition<DurableSnapshot<L>> | undefined,
): DurableSnapshot<L> | undefined {
  return condition === undefined || condition.matches(snapshot) ? snapshot : undefined
}

/** A handle's `start` is the input itself; a command's is `{ input }`. */
function withStart(
  to: Recipient,
  options: Omit<MessageOptions, 'start'> & { start?: unknown },
): MessageOptions {
  const { start } = options
  if (start !== undefined) return { ...options, start: { input: start } }
  return 'start' in options && startsWithoutInput(to)
    ? { ...options, start: { input: undefined } }
    : (options as Omit<MessageOptions, 'start'>)
}

/** Whether `start: undefined` is the actor's input. For others it is an option that was left out. */
function startsWithoutInput({ address, behavior }: Recipient): boolean {
  return behavior.readsInput !== true && behavior.create === undefined && parentOf(address) === undefined
}

function hasEnded(snapshot: unknown): boolean {
  return (snapshot as { status: string }).status !== 'active'
}

/** A child's state, decoded with the child's own definition; the service may know only that of the root. */
function readBy(logic: ActorLogic, committed: CommittedState): CommittedState {
  const { seq, version, at, state } = committed
  const snapshot = logic.snapshot(logic.decode(state))
  const { status } = committed.outline ?? committed.snapshot
  const converted =
    snapshot.status === status ? snapshot : Object.create(snapshot, { status: { value: status } })
  return { snapshot: converted, seq, version, at, state }
}

type Published = { readonly id: string; readonly event: ActorEvent }

/**
 * The events that an actor publishes after an id, without gaps. A reader that falls behind continues from the history.
 * @throws InvalidEventError at once for a malformed id
 */
function eventsOf(
  address: Address,
  service: ActorService,
  { after, signal }: { readonly after?: string; readonly signal?: AbortSignal },
): AsyncIterable<Published> {
  const { seq } = parseEventId(address, after ?? '0')
  // The starting point is the state at the call, even if the first item is requested later.
  const start = service.getState(address).then(committed => {
    const lastSeq = committed?.seq ?? 0
    if (seq > lastSeq) throw new LaterEntryError(address, seq, lastSeq)
    return after ?? `${lastSeq}`
  })
  start.catch(() => {})
  return read(address, service, start, signal)
}

async function* read(
  address: Address,
  service: ActorService,
  start: Promise<string>,
  signal: AbortSignal | undefined,
): AsyncGenerator<Published> {
  for (let after = await start; signal?.aborted !== true; ) {
    const closing = new AbortController()
    const removeAbortListener = signal && onAbort(signal, () => closing.abort())
    let id = after
    const onId = (next: string) => {
      id = next
    }
    try {
      for await (const event of service.events({ address, after, onId, signal: closing.signal })) {
        if (id === after) continue
        after = id
        yield { id, event: ownCopy(event) }
      }
    } catch (error) {
      const isBehind =
        error instanceof PerdureError && error.code === 'Overloaded' && error.actorId === address
      if (!isBehind) throw error
    } finally {
      removeAbortListener?.()
      closing.abort()
    }
  }
}
