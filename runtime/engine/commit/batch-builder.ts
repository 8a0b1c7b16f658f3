/**
 * A batch while it is filled, a slice at a time, and then a flight: its commit on the way to the disk. While
 * one flies the next is filled, stepped on what the first made: a `Base` says what that is.
 *
 * Invariant: what is stepped on a flight that fails is thrown away with it.
 */
import { type Address, rootOf } from '../../../actors/address.js'
import type { Command } from '../../../actors/command.js'
import type { Commit } from '../../../actors/commit.js'
import type { Journal } from '../../../actors/journal.js'
import type { Limits } from '../../../actors/limits.js'
import type { BatchObserver } from '../../observe/observer.js'
import type { CommandSources, Taken } from '../inbox/command-sources.js'
import type { Batch } from './batch.js'
import type { ActorInstances, BatchDeps } from './batch-deps.js'

/**
 * Steps of what a taken command set off, before the next is taken: the rest waits for its turn. Actors that talk without end
 * would have all but two commands of each slice else.
 */
const CASCADE_AT_ONCE_MAX = 8

/** What a batch is stepped on, beside the actors themselves. */
export interface Base {
  /** Position of the last entry before it. */
  readonly position: number
  /** What was left to be stepped. */
  readonly pending: readonly Command[]
}

export interface Filled {
  readonly batch: Batch
  readonly taken: readonly Taken[]
  readonly observer: BatchObserver | undefined
}

/** Takes commands into a batch, and in what order. */
export class BatchBuilder implements Filled {
  readonly taken: Taken[] = []
  readonly batch: Batch
  readonly observer: BatchObserver | undefined
  readonly #limits: Limits

  constructor(batch: Batch, limits: Limits, observer: BatchObserver | undefined) {
    this.batch = batch
    this.#limits = limits
    this.observer = observer
  }

  /** Whether there is anything in it to commit, or to tell anybody. */
  get isOfUse(): boolean {
    return this.batch.size > 0 || !this.batch.isEmpty
  }

  /**
   * Steps what there is to step, at most `max` commands more.
   *
   * Actors that talk without end, and activities that never cease, must not starve the rest: half of these at the most
   * for what is left over, and the last quarter for what comes from outside first. It may depart at any time, so that
   * holds for each share of it.
   */
  fill(sources: CommandSources, max: number): void {
    const { batch } = this
    const end = Math.min(batch.sizeMax, batch.size + max)
    const share = end - batch.size
    const threeQuarters = end - share / 4
    batch.cascade(end - share / 2)
    while (batch.size < end && !batch.isFull) {
      const isLast = batch.size >= threeQuarters
      const one = this.#take(sources, isLast)
      if (one === undefined) break
      this.taken.push(one)
      batch.apply(one.command, one.delivery)
      batch.cascade(Math.min(batch.size + CASCADE_AT_ONCE_MAX, isLast ? end : threeQuarters))
    }
    batch.cascade(end)
  }

  /** While actors have much to step that they sent each other, whoever comes from outside waits at the door. */
  #take(sources: CommandSources, isLast: boolean): Taken | undefined {
    const { pending } = this.batch
    const { pendingCommandsMax, pendingBytesMax } = this.#limits
    if (pending.size >= pendingCommandsMax / 2 || pending.bytes >= pendingBytesMax / 2)
      return sources.takeInside()
    if (!isLast) return sources.take()
    // Of two timers due at the same time the second must not overtake what the first has sent.
    return pending.size === 0 ? sources.takeOutsideFirst() : sources.takeOutside()
  }
}

/** A batch whose commit is on its way. */
export interface InFlightCommit extends Filled {
  readonly commit: Commit
  /** What the next batch is stepped on, should it arrive. */
  readonly base: Base
  /** Whether all that was due is in it, so that what is due next may be asked for once it is durable. */
  readonly holdsDue: boolean
}

/** What becomes of a batch. @param held pending as well, for whoever has their actors' versions. */
export function flightOf(
  filled: Filled,
  made: Commit,
  since: { readonly base: Base; readonly held: readonly Command[]; readonly areDueTaken: boolean },
): InFlightCommit {
  const { batch, taken } = filled
  return {
    commit: { ...made, pending: [...notRemovedBy(made, since.held), ...made.pending] },
    base: { position: since.base.position + made.entries.length, pending: made.pending },
    // What is only marked as about to be stepped is still due: it must not be asked for a second time.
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

type Ground = Pick<BatchDeps, 'cache' | 'position' | 'pending' | 'letter' | 'record'>

/** What a batch is stepped on: what is durable, or what will be once the flight has arrived. */
export function groundOf(
  inFlightCommit: InFlightCommit | undefined,
  durable: { readonly base: Base; readonly instances: ActorInstances; readonly journal: Journal },
): Ground {
  const { base, instances, journal } = durable
  if (inFlightCommit === undefined)
    return {
      cache: instances,
      record: address => journal.read(address)?.record,
      letter: id => journal.deadLetter(id),
      ...base,
    }
  const ground = groundOn(inFlightCommit, instances, journal)
  const { removals } = inFlightCommit.commit
  return removals === undefined ? ground : without(new Set(removals.roots), ground)
}

/** Hides the roots that the commit in flight removes, with their children and dead letters. */
function without(roots: ReadonlySet<Address>, ground: Ground): Ground {
  const stays = (address: Address) => !roots.has(rootOf(address))
  return {
    ...ground,
    cache: { get: (address, now) => (stays(address) ? ground.cache.get(address, now) : undefined) },
    record: address => (stays(address) ? ground.record?.(address) : undefined),
    letter: id => {
      const letter = ground.letter(id)
      return letter !== undefined && stays(letter.command.target) ? letter : undefined
    },
  }
}

/** Keeps of the flight what it made and no more: it stands on the one before, and that on another. */
function groundOn({ batch, base }: InFlightCommit, instances: ActorInstances, journal: Journal): Ground {
  const { instances: flown, settled } = batch
  return {
    cache: { get: (address, now) => flown.get(address) ?? instances.get(address, now) },
    record: address => journal.read(address)?.record,
    letter: id => (settled.has(id) ? undefined : journal.deadLetter(id)),
    ...base,
  }
}
