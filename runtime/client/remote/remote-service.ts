/**
 * `ActorService` for a runtime in another process, on top of an `Api` that reaches it over some transport.
 *
 * While the runtime is away for a short time, callers notice nothing: commands are sent again under their ids (an actor applies an id once,
 * as long as it remembers it: per-actor-limiter.ts), reads are repeated, and subscriptions continue after the last state.
 * Listeners outlast any outage. So do waits in a cluster; those on a data directory fail after `remoteAwayMsMax`, since no process may come.
 *
 * Invariant: a subscription that is begun before a read or a command shows everything that these do not show yet.
 */

import { addBlobSource } from '../../../actors/codec/blob.js'
import { toErrorValue } from '../../../actors/codec/codec.js'
import { callVerb } from '../../../actors/contract/command-verbs.js'
import type { Api, Input } from '../../../actors/contract/contract.js'
import {
  type ActorView,
  type AskReply,
  type CompactReply,
  type EraseReply,
  hasFailedTimer,
  type ListedView,
  type ReceiptReply,
} from '../../../actors/contract/views.js'
import { OverloadedError, PerdureError, UnavailableError } from '../../../actors/errors/errors.js'
import type { Limits } from '../../../actors/limits/limits.js'
import type { Address } from '../../../actors/model/address.js'
import type { ActorEvent, Command } from '../../../actors/model/command.js'
import { assertMayResend } from '../../../actors/model/command-id.js'
import type { JournalEntry } from '../../../actors/model/commit.js'
import { positionOf } from '../../../actors/model/list.js'
import type { BlobStore } from '../../../actors/ports/blobs.js'
import type { Clock } from '../../../actors/ports/clock.js'
import type { EventPage } from '../../../actors/ports/event-log.js'
import type { ListedActor, ListFilter, ListQuery } from '../../../actors/ports/journal.js'
import { ListenerList } from '../../../actors/util/listeners.js'
import { BlobGate } from '../../engine/inbox/blobs.js'
import type { Bindings } from '../../engine/step/bindings.js'
import type { HostLogger } from '../../util/default-logger.js'
import { SendOrder } from '../handle/send-order.js'
import {
  type ActorService,
  type CommittedState,
  type OnLost,
  type Revisions,
  STORED,
  type SubmitUntil,
  type Watch,
} from '../handle/service.js'
import { PerActorLimiter, type Slot } from './per-actor-limiter.js'
import { isAway, type Outage, Reconnecting } from './reconnecting.js'
import { appliedIn, committedIn, RemoteApplied, type StateView } from './remote-snapshots.js'
import { retryingApi } from './retrying-api.js'
import {
  EventSubscription,
  SharedSubscription,
  SubscriptionBarrier,
  type WatchListener,
} from './subscriptions.js'
import { type RemoteApi, watchThroughRestarts } from './watching.js'

const OUTAGE_WARNING_MS = 60_000

export interface RemoteDeps {
  readonly api: RemoteApi
  /** The client's definitions, to decode states with. */
  readonly bindings: Bindings
  readonly clock: Clock
  readonly limits: Limits
  readonly logger: HostLogger
  mintId(): string
  /** The caller's trace context, for its commands. */
  readonly activeTrace?: (() => string | undefined) | undefined
}

const UPLOADS_MAX = 3

export class RemoteService implements ActorService {
  readonly clock: Clock
  readonly limits: Limits
  readonly types: readonly string[]
  readonly logger: HostLogger
  readonly bindings: Bindings
  readonly api: Api
  readonly revisions: Revisions = {
    reset: request => this.#revise(request, id => this.#deps.api.reset({ ...request, id })),
    fork: request => this.#revise(request, id => this.#deps.api.fork({ ...request, id })),
    upgrade: request => this.#revise(request, id => this.#deps.api.upgrade({ ...request, id })),
  }
  /** Waits while the runtime is away, as other requests do. */
  readonly blobs: BlobStore = {
    size: hash => this.#reconnecting.retry(() => this.#deps.api.blobs.size(hash)),
    write: (hash, content) => this.#reconnecting.retry(() => this.#deps.api.blobs.write(hash, content)),
    read: hash => this.#readBlob(hash),
  }
  readonly sendOrder: SendOrder
  readonly #blobGate: BlobGate
  readonly #removeBlobSource = addBlobSource(this.blobs)
  readonly #deps: RemoteDeps
  readonly #reconnecting: Reconnecting
  /** Subscriptions and reads that have begun. The former delay reads and commands, the latter only commands. */
  readonly #subscriptionBarrier: SubscriptionBarrier
  readonly #readBarrier: SubscriptionBarrier
  readonly #perActorLimiter: PerActorLimiter
  readonly #subscriptions = new Map<Address, SharedSubscription>()
  /** Those that may skip the states before the actor's end. */
  readonly #endSubscriptions = new Map<Address, SharedSubscription>()
  readonly #eventSubscriptions = new Set<EventSubscription>()
  /** Listeners for the end of the runtime; each wait adds one. */
  readonly #ends = new ListenerList<(error: PerdureError) => void>()
  #warnedAt = Number.NEGATIVE_INFINITY

  constructor(deps: RemoteDeps) {
    this.#deps = deps
    this.sendOrder = new SendOrder(deps.limits.inboxCommandsMax)
    this.#blobGate = new BlobGate(deps.limits)
    this.clock = deps.clock
    this.limits = deps.limits
    this.logger = deps.logger
    this.types = deps.bindings.types
    this.#subscriptionBarrier = new SubscriptionBarrier(deps.clock)
    this.#readBarrier = new SubscriptionBarrier(deps.clock)
    this.#perActorLimiter = new PerActorLimiter(deps.limits)
    this.#reconnecting = new Reconnecting(deps.clock, deps.limits)
    this.bindings = deps.bindings
    this.api =
      deps.api.mayHaveArrived === undefined
        ? deps.api
        : retryingApi({ ...deps, reconnecting: this.#reconnecting, limiter: this.#perActorLimiter })
  }

  mintId(): string {
    return this.#deps.mintId()
  }

  submit(given: Command, until?: SubmitUntil): Promise<RemoteApplied> {
    const trace =
      given.trace === undefined && given.kind !== 'result' ? this.#deps.activeTrace?.() : undefined
    const command = trace === undefined ? given : { trace, ...given }
    return this.#blobGate.delays(command)
      ? this.#submitAfterBlobs(command, until)
      : this.#submitNow(command, until)
  }

  /** A blob that was stored already may be deleted with its last holder before the command arrives. Then it is uploaded again. */
  async #submitAfterBlobs(command: Command, until: SubmitUntil | undefined): Promise<RemoteApplied> {
    for (let uploads = 1; ; uploads++) {
      try {
        return await this.#blobGate.send(command, this.blobs, stored => this.#submitNow(stored, until))
      } catch (error) {
        const isMissing = error instanceof PerdureError && error.details?.blob !== undefined
        if (!isMissing || uploads === UPLOADS_MAX) throw error
      }
    }
  }

  async *#readBlob(hash: string): AsyncGenerator<Uint8Array> {
    await this.blobs.size(hash)
    yield* this.#deps.api.blobs.read(hash)
  }

  #submitNow(command: Command, until: SubmitUntil | undefined): Promise<RemoteApplied> {
    const { target } = command
    if (!this.#subscriptionBarrier.isHeld(target) && !this.#readBarrier.isHeld(target))
      return this.#entered(command, until)
    const passed = this.#passed(target)
    const submitted = passed.then(() => this.#entered(command, until))
    // Later commands must stay behind this one, even if nothing else delays them by then.
    this.#subscriptionBarrier.hold(target, passed)
    return submitted
  }

  /** Computed now: reads that begin later wait for this command instead. */
  #passed(target: Address): Promise<unknown> {
    return Promise.all([this.#subscriptionBarrier.passed(target), this.#readBarrier.passed(target)])
  }

  #entered(command: Command, until: SubmitUntil | undefined): Promise<RemoteApplied> {
    const entered = this.#perActorLimiter.enter(command.target)
    if (entered instanceof Promise) return entered.then(slot => this.#submitFrom(slot, command, until))
    return this.#submitFrom(entered, command, until)
  }

  /** The first attempt usually succeeds, so nothing is prepared for a repetition. */
  #submitFrom(slot: Slot, command: Command, until: SubmitUntil | undefined): Promise<RemoteApplied> {
    // If other commands to the actor are in flight, the reply must not wait for a state that only they may bring about.
    const condition = slot.isAlone || until === STORED ? until : undefined
    slot.awaitsState = typeof condition === 'string' && this.#deps.api.submit !== undefined
    const sentAt = this.clock.elapsed()
    const first = this.#submitOnce(command, condition)
    return first.then(
      applied => {
        slot.leave()
        return applied
      },
      () => {
        slot.doubt()
        return this.#submitAgain(first, sentAt, slot, command, until === STORED ? until : undefined)
      },
    )
  }

  /** Waits for no particular state: commands that bring it about may be waiting behind this one. @param first the first attempt. */
  async #submitAgain(
    first: Promise<RemoteApplied>,
    sentAt: number,
    slot: Slot,
    command: Command,
    until: typeof STORED | undefined,
  ): Promise<RemoteApplied> {
    let tried: Promise<RemoteApplied> | undefined = first
    /** The runtime's own statement that the command may have been applied. A later failure to reach it does not change that. */
    let unknown: PerdureError | undefined
    const request = () => {
      if (tried === undefined)
        assertMayResend(command.target, command.commandId, this.clock.elapsed() - sentAt)
      const asked = tried ?? this.#submitOnce(command, until)
      tried = undefined
      return asked
    }
    try {
      for (;;) {
        try {
          return await this.#reconnecting.retry(request, () => slot.doubt())
        } catch (error) {
          if (!(error instanceof PerdureError) || error.code !== 'Timeout')
            throw unknown !== undefined && isAway(error) ? unknown : error
          if (error.details?.outcome === 'unknown') unknown = error
          // The runtime is there but has not stepped the command yet. Short requests are repeated, so that a runtime that hangs is noticed.
          if (this.#deps.api.storesCommands === true) throw error
          assertMayResend(command.target, command.commandId, this.clock.elapsed() - sentAt)
        }
      }
    } finally {
      slot.leave()
    }
  }

  #submitOnce(command: Command, until?: SubmitUntil): Promise<RemoteApplied> {
    const { over } = this.#reconnecting
    if (over !== undefined) return Promise.reject(over)
    const { api, bindings } = this.#deps
    if (api.submit === undefined) return this.#requested(command, until === STORED || undefined)
    return api
      .submit(command, until)
      .then(applied => new RemoteApplied(command.target, applied, applied.snapshot, bindings))
  }

  async #requested(command: Command, holdIfFailed: true | undefined): Promise<RemoteApplied> {
    const { api, bindings } = this.#deps
    const reply = await callVerb(api, command, { timeoutMs: this.limits.askTimeoutMs, holdIfFailed })
    return 'snapshot' in reply ? appliedIn(reply, bindings) : this.#terminated(command.target, reply)
  }

  async #terminated(address: Address, receipt: ReceiptReply): Promise<RemoteApplied> {
    const snapshot = await this.#deps.api.get({ address })
    if (snapshot === undefined)
      throw new UnavailableError('it has ended, and the journal no longer has it', address, false)
    return appliedIn({ ...receipt, handled: true, snapshot }, this.#deps.bindings)
  }

  /** An operation does not queue with this client's commands, so it would overtake those that wait. */
  async #afterCommands(address: Address): Promise<void> {
    await this.#blobGate.passed(address)
    await this.#passed(address)
    await this.#perActorLimiter.whenAnswered(address)
  }

  /** Repeated under one id while the runtime is away, or has ended without knowing the outcome. */
  async #revise(
    { address, id = this.mintId() }: Input<'upgrade'>,
    ask: (id: string) => Promise<AskReply>,
  ): Promise<RemoteApplied> {
    await this.#afterCommands(address)
    const sentAt = this.clock.elapsed()
    const request = () => {
      assertMayResend(address, id, this.clock.elapsed() - sentAt)
      return ask(id).catch((error: unknown) => {
        const isUnknown = error instanceof PerdureError && error.details?.outcome === 'unknown'
        throw isUnknown ? new UnavailableError(error.message) : error
      })
    }
    return appliedIn(await this.#reconnecting.retry(request), this.#deps.bindings)
  }

  /** Not repeated if it may have arrived: by then the address may be another actor's. */
  async erase(request: Input<'erase'>): Promise<EraseReply> {
    await this.#afterCommands(request.address)
    return this.api.erase(request)
  }

  compact(): Promise<CompactReply> {
    return this.api.compact()
  }

  async remembers(address: Address, id: string): Promise<boolean> {
    try {
      return await this.#reconnecting.retry(() => this.#deps.api.remembers({ address, id }))
    } catch (error) {
      // Otherwise the runtime is of an earlier release, lacks the type, or does not let this client read.
      if (isAway(error)) throw error
      return false
    }
  }

  async select(address: Address, selector: string, argument: unknown): Promise<unknown> {
    await this.#subscriptionBarrier.passed(address)
    const { api } = this.#deps
    return this.#reconnecting.retry(() =>
      argument === undefined
        ? api.select({ address, selector })
        : api.selectWith({ address, selector, argument }),
    )
  }

  getState(address: Address, atSeq?: number): Promise<CommittedState | undefined> {
    const read = this.#readState(address, atSeq)
    this.#readBarrier.hold(address, read)
    return read
  }

  async #readState(address: Address, atSeq: number | undefined): Promise<CommittedState | undefined> {
    await this.#subscriptionBarrier.passed(address)
    const view = await this.#get(address, atSeq)
    return (
      view && Object.assign(this.#stateOf(view), { heartbeats: view.heartbeats ?? [], waiting: () => view })
    )
  }

  #get(address: Address, atSeq?: number, outage?: Outage): Promise<ActorView | undefined> {
    return this.#reconnecting.retry(() => this.#deps.api.get({ address, atSeq }), undefined, outage)
  }

  /** @throws OverloadedError when this client follows too many actors. */
  follow(address: Address, listener: (committed: CommittedState) => void, onLost?: OnLost): () => void {
    const { stop } = this.watch(address, listener, onLost)
    return stop
  }

  /** @throws OverloadedError as `follow` does. */
  watch(address: Address, listener: (committed: CommittedState) => void, onLost?: OnLost): Watch {
    const subscription = this.#subscriptions.get(address) ?? this.#subscribe(address, this.#subscriptions)
    return this.#held(address, subscription.add(listener, onLost))
  }

  watchForEnd(address: Address, listener: (committed: CommittedState) => void, onLost?: OnLost): Watch {
    if (this.#deps.api.isCluster !== true || this.#subscriptions.has(address))
      return this.watch(address, listener, onLost)
    const subscription =
      this.#endSubscriptions.get(address) ?? this.#subscribe(address, this.#endSubscriptions)
    return this.#held(address, subscription.add(listener, onLost))
  }

  #held(address: Address, watch: Watch): Watch {
    this.#subscriptionBarrier.hold(address, watch.now)
    return watch
  }

  #subscribe(address: Address, into: Map<Address, SharedSubscription>): SharedSubscription {
    this.#assertCapacity()
    const subscription: SharedSubscription = new SharedSubscription(
      {
        now: async isWanted => {
          const get = async () => (isWanted() ? this.#deps.api.get({ address }) : undefined)
          return this.#optionalState(await this.#reconnecting.retry(get, undefined, this.#endless(address)))
        },
        watch: listener => this.#watch(address, listener, into === this.#endSubscriptions),
        onFailed: error => this.#logFailed(address, error),
        logger: this.#deps.logger,
      },
      () => {
        if (into.get(address) === subscription) into.delete(address)
      },
    )
    into.set(address, subscription)
    return subscription
  }

  followEvents(address: Address, listener: (event: ActorEvent) => void): () => void {
    this.#assertCapacity()
    const { api, logger } = this.#deps
    const subscription = new EventSubscription({
      events: opening => api.events({ address, ...opening }),
      outage: this.#endless(address),
      listener,
      hold: opening => this.#subscriptionBarrier.hold(address, opening),
      onFailed: error => this.#logFailed(address, error),
      logger,
    })
    this.#eventSubscriptions.add(subscription)
    return () => {
      subscription.end()
      this.#eventSubscriptions.delete(subscription)
    }
  }

  events(request: Input<'events'>): AsyncIterable<ActorEvent> {
    let { after } = request
    const onId = (id: string) => {
      after = id
      request.onId?.(id)
    }
    return this.#reconnecting.stream(
      opening => this.#deps.api.events({ ...request, ...opening, ...(after && { after }), onId }),
      request.signal,
      this.#outageOfWait(),
    )
  }

  /** A reader with an offset gets the error of a lost connection, and decides where to continue. */
  eventLog(request: Input<'eventLog'>): AsyncIterable<EventPage> {
    if (request.after !== undefined) return this.#deps.api.eventLog(request)
    return this.#reconnecting.stream(
      ({ signal }) => this.#deps.api.eventLog({ ...request, signal }),
      request.signal,
      this.#outageOfWait(),
    )
  }

  #assertCapacity(): void {
    const { remoteStreamsMax, clusterSubscriptionsMax } = this.limits
    const max = Math.max(remoteStreamsMax, this.#deps.api.isCluster === true ? clusterSubscriptionsMax : 0)
    if (this.#subscriptions.size + this.#endSubscriptions.size + this.#eventSubscriptions.size >= max)
      throw new OverloadedError('the subscriptions of this client', max)
  }

  /** For a subscription, which is never given up. Calls that it delays, and waits on a data directory, fail in their time. */
  #endless(address: Address): Outage {
    return this.#reconnecting.outage((error, isOverdue) => {
      this.#subscriptionBarrier.failOverdue(address, this.limits.remoteAwayMsMax, error)
      if (!isOverdue) return
      if (this.#deps.api.isCluster !== true) this.#subscriptions.get(address)?.failWaits(error)
      this.#warnOfOutage(error)
    })
  }

  #outageOfWait(): Outage {
    if (this.#deps.api.isCluster !== true) return this.#reconnecting.outage()
    return this.#reconnecting.outage((error, isOverdue) => isOverdue && this.#warnOfOutage(error))
  }

  #warnOfOutage(error: PerdureError): void {
    const now = this.clock.elapsed()
    if (now - this.#warnedAt < OUTAGE_WARNING_MS) return
    this.#warnedAt = now
    this.logger.warn(
      { error: toErrorValue(error) },
      'the runtime is unreachable: subscriptions continue when it is back',
    )
  }

  onEnd(listener: (error: PerdureError) => void): () => void {
    return this.#ends.add(listener)
  }

  async *states(address: Address, after: number): AsyncGenerator<CommittedState> {
    const barrier = this.#subscriptionBarrier
    await (this.#deps.api.isCluster === true ? barrier.established(address) : barrier.passed(address))
    const now = await this.#get(address, undefined, this.#outageOfWait())
    if (now === undefined || now.seq <= after) return
    if (now.seq === after + 1 && !hasFailedTimer(now)) return yield this.#stateOf(now)
    let cursor = after
    const views = this.#reconnecting.stream(
      opening => this.#deps.api.changes({ address, after: cursor, ...opening }),
      undefined,
      this.#outageOfWait(),
    )
    for await (const view of views) {
      cursor = view.seq
      yield this.#stateOf(view)
      if (cursor >= now.seq) return
    }
  }

  /** The current state and each one after it, without gaps, over restarts of the runtime. */
  #watch(address: Address, listener: WatchListener, isForEnd: boolean): () => void {
    const decoding = {
      next: (view: StateView | undefined) => listener.next(view && this.#stateOf(view)),
      failed: (error: unknown) => listener.failed(error),
    }
    return watchThroughRestarts(this.#deps.api, address, this.#endless(address), decoding, isForEnd)
  }

  async *entries(address: Address, after: number): AsyncGenerator<JournalEntry> {
    await this.#subscriptionBarrier.passed(address)
    const limit = this.limits.readAheadEntriesMax
    for (let last = after; ; ) {
      const page = await this.#reconnecting.retry(() =>
        this.#deps.api.history({ address, after: last, limit }),
      )
      yield* page
      if (page.length === 0) return
      last = page.at(-1)!.seq
    }
  }

  /** Always lists root actors. Requests further pages until the requested one is full, since the runtime's pages may be smaller. */
  async list({ limit, after, withTimes: _, ...filter }: ListQuery): Promise<readonly ListedActor[]> {
    const listed: ListedActor[] = []
    for (let last = after; listed.length < limit; ) {
      const page: readonly ListedView[] = await this.#reconnecting.retry(() =>
        this.#deps.api.list({
          ...this.#toInput(filter),
          after: last,
          limit: limit - listed.length,
        }),
      )
      if (page.length === 0) break
      listed.push(...page.map(({ id, ...one }) => ({ ...one, address: id })))
      last = positionOf(listed.at(-1)!, filter)
    }
    return listed
  }

  async count(filter: ListFilter): Promise<number> {
    return this.#reconnecting.retry(() => this.#deps.api.count(this.#toInput(filter)))
  }

  #toInput({ roots: _, idleSince, startedFrom, startedUntil, ...same }: ListFilter): Input<'count'> {
    const age = (at: number) => Math.max(0, Math.round(this.clock.now() - at))
    return {
      ...same,
      ...(startedFrom !== undefined && { newerThanMs: age(startedFrom) }),
      ...(startedUntil !== undefined && { olderThanMs: age(startedUntil) }),
      ...(idleSince === undefined ? {} : { idleMs: Math.max(0, this.clock.now() - idleSince) }),
    }
  }

  /** Resolves when no command awaits its reply. */
  whenIdle(): Promise<void> {
    return this.#perActorLimiter.whenIdle()
  }

  /** Ends all waits and subscriptions. Nothing is requested after it. */
  end(error: PerdureError): void {
    this.#removeBlobSource()
    this.#reconnecting.end(error)
    for (const subscriptions of [this.#subscriptions, this.#endSubscriptions, this.#eventSubscriptions]) {
      for (const subscription of [...subscriptions.values()]) subscription.end()
      subscriptions.clear()
    }
    for (const listener of this.#ends.all()) listener(error)
  }

  #logFailed(actor: Address, error: unknown): void {
    this.logger.error(
      { actor, error: toErrorValue(error) },
      'a subscription has failed: its listeners are not called again',
    )
  }

  #optionalState(view: ActorView | undefined): CommittedState | undefined {
    return view && this.#stateOf(view)
  }

  #stateOf(view: StateView): CommittedState {
    return committedIn(view, this.#deps.bindings)
  }
}
