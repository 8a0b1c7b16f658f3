/**
 * Decides what each commit removes: ended actors whose `retainMs` has passed, actors to erase, and old entries
 * (history-pruner.ts). Since removals are part of commits, every copy of the journal applies the same ones, and no
 * command waits for their rows to be deleted.
 *
 * Invariant: it decides while no commit is in flight, so the journal and the batch together show every actor as it is.
 */

import { UnavailableError } from '../../../actors/errors/errors.js'
import { type Address, rootOf } from '../../../actors/model/address.js'
import type { Caller } from '../../../actors/model/caller.js'
import type { Commit, Removals } from '../../../actors/model/commit.js'
import { CURRENT_FORMAT, FORMAT_OF } from '../../../actors/model/formats.js'
import type { ActorRecord } from '../../../actors/model/record.js'
import { warnOnce } from '../../../actors/options/option-names.js'
import type { EndedActor } from '../../../actors/ports/journal.js'
import type { ActorCache } from '../commit/actor-cache.js'
import { erasureRecord } from '../commit/audit-records.js'
import type { Batch } from '../commit/batch.js'
import type { ShardOptions } from '../ports/shard-options.js'
import { HistoryPruner } from './history-pruner.js'

/** Time between two batches of removals while more actors have expired, and between two sweeps while actors keep expiring. */
const BATCH_MS = 5
const BUSY_SWEEP_MS = 250
/** Backpressure: with this many removals waiting for the journal's writer, only as many actors are removed as end. */
const UNAPPLIED_MAX = 2_048

interface Erasure {
  readonly root: Address
  readonly caller: Caller | undefined
  /** The root is in another shard, or removed already: only consumer groups are cleaned. */
  readonly isOnlyOfEvents?: true
  readonly resolve: (isChanged: boolean) => void
  readonly reject: (error: unknown) => void
}

export class Retention {
  readonly pruner: HistoryPruner
  readonly #deps: ShardOptions
  readonly #wake: () => void
  readonly #cache: ActorCache
  /** Retention time in ms, by type. */
  readonly #retainMs: ReadonlyMap<string, number>
  /**
   * By type, the time up to which ended actors were looked at. Their rows may still exist, and would be read again and
   * again.
   */
  readonly #reached = new Map<string, number>()
  #rescanAt = 0
  /** By type, the position from which a consumer group still needs events. Their actors are kept. */
  #unread: ReadonlyMap<string, number> | undefined
  #nextAt: number
  #lastAt = 0
  /** Actors that have ended, minus those removed since. */
  #ended = 0
  /** Doubles with each sweep that finds nothing. */
  #sweepMs = Number.POSITIVE_INFINITY
  /** `Journal.removedSince`, read at the first sweep and then kept up to date here. */
  #removedSince: number | undefined
  #waiting: Erasure[] = []
  #inFlight: Erasure[] = []
  /** Of the consumer groups that `prepare` has changed in the last batch. */
  #groupBases: readonly ActorRecord[] = []

  /** The longest retention among a type's versions applies, and `rememberIdsMs` extends it. In event time nothing is deleted. */
  constructor(deps: ShardOptions, cache: ActorCache, wake: () => void) {
    this.#deps = deps
    this.#cache = cache
    this.#wake = wake
    this.pruner = new HistoryPruner(deps, wake, () => this.#mayRemove)
    const longest = new Map<string, number>()
    const behaviors = deps.time === 'event' ? [] : deps.bindings.all
    for (const { type, retainMs = Number.POSITIVE_INFINITY, rememberIdsMs = 0 } of behaviors)
      longest.set(type, Math.max(longest.get(type) ?? 0, retainMs, rememberIdsMs))
    for (const [type, retainMs] of longest) warnOfForgottenIds(type, retainMs, deps)
    this.#retainMs = new Map([...longest].filter(([, retainMs]) => Number.isFinite(retainMs)))
    this.#nextAt = this.#retainMs.size === 0 ? Number.POSITIVE_INFINITY : deps.clock.now()
  }

  /** Time of the next search for expired actors; Infinity if nothing expires. */
  get nextAt(): number {
    return this.#nextAt
  }

  /** Whether `offer` should be called, even if no command was stepped. */
  get wantsCommit(): boolean {
    if (this.#waiting.length > 0 || this.pruner.hasBases) return true
    return this.#retainMs.size > 0 && this.#nextAt <= this.#deps.clock.now()
  }

  /** @throws UnavailableError while a member of the cluster would ignore an erasure. */
  assertCanErase(root: Address): void {
    if (!this.#mayRemove)
      throw new UnavailableError(
        'it cannot be erased until all members of the cluster are upgraded',
        root,
        false,
      )
  }

  /** Resolves once a commit has removed the root and its children; with true if it has changed consumer groups. */
  erase(root: Address, caller?: Caller): Promise<boolean> {
    return new Promise((resolve, reject) => {
      this.assertCanErase(root)
      this.#waiting.push({ root, caller, resolve, reject })
      this.#wake()
    })
  }

  /** Resolves once a commit has removed the root's events from the consumer groups of this shard; with false if none reads them. */
  eraseEvents(root: Address): Promise<boolean> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ root, caller: undefined, isOnlyOfEvents: true, resolve, reject })
      this.#wake()
    })
  }

  /** Call with each batch just before its commit is made, and then `offer`. */
  prepare(batch: Pick<Batch, 'forErasure' | 'bases'>): void {
    this.#groupBases = batch.bases
    if (this.#waiting.length === 0) return
    const { features, journal } = this.#deps
    const roots = this.#waiting.map(({ root }) => root)
    try {
      features.eraseEvents(roots, batch.forErasure, journal)
    } catch (error) {
      for (const { reject } of this.#waiting.splice(0)) reject(error)
    }
  }

  /** The removals for a commit that is about to be written. */
  offer(
    { records, pending, audit = [], at }: Commit,
    hasHeldCommands: (root: Address) => boolean,
  ): Pick<Commit, 'removals' | 'audit'> | undefined {
    if (this.#retainMs.size > 0)
      for (const { record } of records) if (record.status !== 'active') this.#ended++
    if (!this.wantsCommit && this.#groupBases.length === 0) return undefined
    // What an actor has sent is stepped first: it may start or stop children.
    const busy = new Set(pending.flatMap(({ sender }) => (sender === undefined ? [] : rootOf(sender))))
    this.#inFlight = this.#waiting.filter(({ root }) => !busy.has(root))
    this.#waiting = this.#waiting.filter(({ root }) => busy.has(root))
    for (const { record } of records) busy.add(rootOf(record.address))
    const expired = this.#expired(records.length).filter(
      ({ address }) => !busy.has(address) && !hasHeldCommands(address),
    )
    for (const actor of expired) warnOfUndelivered(actor, this.#deps)
    const erased = this.#inFlight.filter(({ isOnlyOfEvents }) => isOnlyOfEvents !== true)
    const roots = [...erased.map(({ root }) => root), ...expired.map(({ address }) => address)]
    const groupBases = this.#groupBases
    const bases = [...this.pruner.take(groupBases), ...groupBases]
    const isErasure = erased.length + groupBases.length > 0 || this.#isErasureDue
    if (roots.length + bases.length === 0 && !isErasure) {
      for (const { resolve } of this.#inFlight.splice(0)) resolve(false)
      return undefined
    }
    const removals = { roots, bases, isErasure }
    if (erased.length === 0 || this.#format < FORMAT_OF.audit) return { removals }
    const erasures = erased.map(({ root, caller }) => erasureRecord(root, caller, at))
    return { removals, audit: [...audit, ...erasures] }
  }

  committed({ roots, isErasure }: Removals): void {
    if (isErasure) this.#removedSince = Number.POSITIVE_INFINITY
    else if (roots.length > 0 && this.#removedSince === Number.POSITIVE_INFINITY)
      this.#removedSince = this.#deps.clock.now()
    // The children of an expired root have ended, and the cache holds no ended children.
    for (const root of roots) this.#cache.forgetState(root)
    for (const { root, isOnlyOfEvents, resolve } of this.#inFlight.splice(0)) {
      if (isOnlyOfEvents !== true) this.#cache.drop(root)
      resolve(this.#groupBases.length > 0)
    }
  }

  /** The commit was not written. Expired actors and old entries are found again later. */
  lost(error: unknown): void {
    this.#reached.clear()
    for (const { reject } of this.#inFlight.splice(0)) reject(error)
  }

  stop(): void {
    this.pruner.stop()
    this.#inFlight.push(...this.#waiting.splice(0))
    this.lost(new UnavailableError('the runtime ended during the erasure: run it again'))
  }

  /** Whether actors expired in a period that has ended. Periods count from 1970. */
  get #isErasureDue(): boolean {
    const { clock, journal, limits } = this.#deps
    const periodMs = Math.max(1, limits.retentionEraseMs)
    this.#removedSince ??= journal.removedSince
    return Math.floor(this.#removedSince / periodMs) < Math.floor(clock.now() / periodMs)
  }

  get #mayRemove(): boolean {
    return this.#format >= FORMAT_OF.removals
  }

  get #format(): number {
    return this.#deps.format?.() ?? CURRENT_FORMAT
  }

  /** @param stepped actors in the commit: removal must be able to outrun any rate of work. */
  #expired(stepped: number): EndedActor[] {
    const { clock, limits, hosts, journal } = this.#deps
    const now = clock.now()
    if (now < this.#nextAt) return []
    const allowed = ((now - this.#lastAt) * limits.retentionPerSecond) / 1000 / Math.max(1, hosts?.() ?? 1)
    const wanted =
      journal.backlog().removed < UNAPPLIED_MAX ? Math.max(stepped, Math.ceil(allowed)) : this.#ended
    this.#ended = Math.max(0, Math.min(this.#ended, UNAPPLIED_MAX) - limits.retentionShareMax)
    const batchSize = Math.min(limits.retentionShareMax, Math.max(1, wanted))
    const found = this.#mayRemove ? this.#find(now, batchSize) : []
    this.#sweepMs = Math.min(limits.retentionSweepMs, found.length > 0 ? BUSY_SWEEP_MS : 2 * this.#sweepMs)
    this.#lastAt = now
    this.#nextAt =
      now + (found.length >= batchSize ? BATCH_MS * Math.max(1, hosts?.() ?? 1) : Math.max(1, this.#sweepMs))
    if (found.length < batchSize) this.#unread = undefined
    return found
  }

  #find(now: number, batchSize: number): EndedActor[] {
    const { journal, limits } = this.#deps
    if (now >= this.#rescanAt) {
      this.#reached.clear()
      this.#rescanAt = now + limits.retentionSweepMs
    }
    return [...this.#retainMs].flatMap(([type, retainMs]) => {
      const ended = journal.ended(type, now - retainMs, batchSize, this.#reached.get(type))
      if (ended.length === 0) return []
      this.#unread ??= this.#deps.features.firstUnread(this.#deps)
      const unread = this.#unread.get(type) ?? Number.POSITIVE_INFINITY
      this.#reached.set(type, (ended.find(({ position }) => position >= unread) ?? ended.at(-1)!).at)
      return ended.filter(one => one.position < unread && !one.hasActiveChild)
    })
  }
}

/** The senders of these commands got a receipt, and only a retry would have applied them. */
function warnOfUndelivered({ address, status }: EndedActor, { journal, logger }: ShardOptions): void {
  if (status !== 'error') return
  const undelivered = journal.read(address)?.record.undelivered?.length ?? 0
  if (undelivered === 0) return
  const message = `'retainMs' deletes the failed actor ${address} with ${undelivered} command(s) that it has kept for a retry and never handled`
  logger.warn({ address, undelivered }, message)
}

/** Ids go with their actor, so a short retention also shortens the time in which a repeat is recognized. */
function warnOfForgottenIds(
  type: string,
  retainMs: number,
  { bindings, limits, logger }: ShardOptions,
): void {
  if (retainMs >= limits.recentCommandAgeMsMax || bindings.current(type).rememberIdsMs !== undefined) return
  const message =
    `'retainMs' deletes ended actors of type '${type}' with their command ids, so a request that is repeated after that is applied ` +
    "again. Set 'rememberIdsMs' to the time in which callers may repeat one: an ended actor is then kept at least that long"
  warnOnce(`rememberIdsMs.${type}`, message, { type, retainMs }, logger)
}
