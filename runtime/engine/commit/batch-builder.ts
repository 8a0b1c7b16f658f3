/**
 * Fills a batch slice by slice and turns it into a commit. While that commit is being written, the next batch is
 * stepped on top of its results, which a `Base` describes.
 *
 * Invariant: if a commit fails, the batch stepped on top of it is discarded too.
 */

import type { Limits } from '../../../actors/limits/limits.js'
import { type Address, rootOf } from '../../../actors/model/address.js'
import type { Command } from '../../../actors/model/command.js'
import type { Commit } from '../../../actors/model/commit.js'
import type { Journal } from '../../../actors/ports/journal.js'
import type { CommandSources, Taken } from '../inbox/command-sources.js'
import type { BatchObserver } from '../ports/observer.js'
import type { ActorInstances, Batch, BatchDeps } from './batch.js'
import { isOfAction } from './failure-report.js'

/**
 * Messages between actors that are stepped after each command before the next is taken. Without this bound, actors that
 * message each other endlessly would use all but two commands of each slice.
 */
const CASCADE_AT_ONCE_MAX = 8

/** The starting point of a batch, apart from actor states. */
export interface Base {
  /** Position of the last entry before the batch. */
  readonly position: number
  /** Commands left pending by the previous batch. */
  readonly pending: readonly Command[]
}

export interface FilledBatch {
  readonly batch: Batch
  readonly taken: readonly Taken[]
  readonly observer: BatchObserver | undefined
}

/** Decides which commands go into a batch, and in which order. */
export class BatchBuilder implements FilledBatch {
  readonly taken: Taken[] = []
  readonly batch: Batch
  readonly observer: BatchObserver | undefined
  readonly #limits: Limits

  constructor(batch: Batch, limits: Limits, observer: BatchObserver | undefined) {
    this.batch = batch
    this.#limits = limits
    this.observer = observer
  }

  /** Whether there is anything to commit or to reply to. */
  get hasContent(): boolean {
    return this.batch.size > 0 || !this.batch.isEmpty
  }

  /**
   * Steps up to `max` more commands. To keep endless messages and activities from starving other work, carried-over
   * commands get at most the first half, and external commands have priority in the last quarter. This applies to each
   * slice, because the batch may be committed after any of them.
   */
  fill(sources: CommandSources, max: number): void {
    const { batch } = this
    const end = Math.min(batch.sizeMax, batch.size + max)
    const count = end - batch.size
    const threeQuarters = end - count / 4
    batch.cascade(end - count / 2)
    while (batch.size < end && !batch.isFull) {
      const isLast = batch.size >= threeQuarters
      const one = this.#take(sources, isLast)
      if (one === undefined) break
      this.taken.push(one)
      if (one.delivery === undefined && isOfAction(one.command)) batch.forward(one.command)
      else batch.apply(one.command, one.delivery)
      batch.cascade(Math.min(batch.size + CASCADE_AT_ONCE_MAX, isLast ? end : threeQuarters))
    }
    batch.cascade(end)
  }

  /** Backpressure: external commands wait while many messages between actors are pending. */
  #take(sources: CommandSources, isLast: boolean): Taken | undefined {
    const { pending } = this.batch
    const { pendingCommandsMax, pendingBytesMax } = this.#limits
    if (pending.size >= pendingCommandsMax / 2 || pending.bytes >= pendingBytesMax / 2)
      return sources.takeInternal()
    if (!isLast) return sources.take()
    // If two timers are due at the same time, the second must not overtake messages sent by the first.
    return pending.size === 0 ? sources.takeExternalFirst() : sources.takeExternal()
  }
}

/** A batch whose commit is being written. */
export interface InFlightCommit extends FilledBatch {
  readonly commit: Commit
  /** The base of the next batch, if this commit succeeds. */
  readonly base: Base
  /** Whether it contains all due commands, so that the next ones may be fetched once it is durable. */
  readonly holdsDue: boolean
}

/** @param since.held commands that wait for a missing version; they stay pending in every commit. */
export function prepareCommit(
  filled: FilledBatch,
  made: Commit,
  since: { readonly base: Base; readonly held: readonly Command[]; readonly areDueTaken: boolean },
): InFlightCommit {
  const { batch, taken } = filled
  return {
    commit: { ...made, pending: [...notRemovedBy(made, since.held), ...made.pending] },
    base: { position: since.base.position + made.entries.length, pending: made.pending },
    // A command that the poison detector has only marked is still due, and must not be fetched twice.
    holdsDue: since.areDueTaken && (batch.size > 0 || taken.length === 0),
    ...filled,
  }
}

/** The commands that are not for an actor which the commit removes. */
export function notRemovedBy(
  { removals }: Pick<Commit, 'removals'>,
  commands: readonly Command[],
): readonly Command[] {
  if (removals === undefined) return commands
  return commands.filter(({ target }) => !removals.roots.includes(rootOf(target)))
}

type BaseState = Pick<BatchDeps, 'cache' | 'position' | 'pending' | 'letter' | 'record' | 'indexedId'>

/** The state that a batch is stepped on: the durable state, overlaid with the commit being written. */
export function baseStateOf(
  inFlightCommit: InFlightCommit | undefined,
  durable: { readonly base: Base; readonly instances: ActorInstances; readonly journal: Journal },
): BaseState {
  const { base, instances, journal } = durable
  if (inFlightCommit === undefined)
    return {
      cache: instances,
      record: address => journal.read(address)?.record,
      letter: id => journal.deadLetter(id),
      indexedId: (address, id) => journal.indexedId(address, id),
      ...base,
    }
  const baseState = baseStateAfter(inFlightCommit, instances, journal)
  const { removals } = inFlightCommit.commit
  return removals === undefined ? baseState : without(new Set(removals.roots), baseState)
}

/** Hides the roots removed by the commit being written, with their children and dead letters. */
function without(roots: ReadonlySet<Address>, baseState: BaseState): BaseState {
  const stays = (address: Address) => !roots.has(rootOf(address))
  return {
    ...baseState,
    cache: { get: (address, now) => (stays(address) ? baseState.cache.get(address, now) : undefined) },
    record: address => (stays(address) ? baseState.record?.(address) : undefined),
    indexedId: (address, id) => (stays(address) ? baseState.indexedId?.(address, id) : undefined),
    letter: id => {
      const letter = baseState.letter(id)
      return letter !== undefined && stays(letter.command.target) ? letter : undefined
    },
  }
}

/** Captures only the commit's results. Retaining its batch would retain the whole chain of earlier batches. */
function baseStateAfter(
  { batch, base }: InFlightCommit,
  instances: ActorInstances,
  journal: Journal,
): BaseState {
  const { instances: changed, settled, ids } = batch
  return {
    cache: { get: (address, now) => changed.get(address) ?? instances.get(address, now) },
    record: address => (changed.get(address) ?? journal.read(address))?.record,
    letter: id => (settled.has(id) ? undefined : journal.deadLetter(id)),
    indexedId: (address, id) => ids.get(address, id) ?? journal.indexedId(address, id),
    ...base,
  }
}
