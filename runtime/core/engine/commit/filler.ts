/** Chooses the commands that go into a commit, and their order. The stepper takes each of them from here. */

import { knownLength } from '#actors/codec/codec.ts'
import type { CommandSources, Taken } from '../inbox/command-sources.ts'
import type { Steps } from './extension.ts'
import { isOfAction } from './failure-report.ts'
import type { OpenCommit } from './open-commit.ts'

/**
 * Messages between actors that are stepped after each command before the next is taken. Without this bound, actors that
 * message each other endlessly would use all but two commands of each slice.
 */
const PENDING_AT_ONCE_MAX = 8

export class CommitFiller {
  readonly #steps: Steps
  /** How many more commands `fill` may take from the sources. There is no limit until `excludeArrivals` sets one. */
  #internalLeft = Number.POSITIVE_INFINITY
  #externalLeft = Number.POSITIVE_INFINITY

  constructor(steps: Steps) {
    this.#steps = steps
  }

  /**
   * Steps a slice of up to `max` commands. To keep endless messages and activities from starving other work, commands
   * that were pending before get at most the first half, and external commands have priority in the last quarter. This
   * applies to each slice, because the commit may be sent after any of them. Yields after each command, so that the
   * caller can pause.
   */
  *fill(sources: CommandSources, max: number): Generator<void> {
    const steps = this.#steps
    const { open } = steps
    const end = Math.min(open.sizeMax, open.size + max)
    const count = end - open.size
    const threeQuarters = end - count / 4
    // First come the messages between actors that are pending already.
    while (takeNextPending(steps, end - count / 2)) yield
    // Then come the commands of the sources, each followed by a few pending messages, such as those that it has caused.
    while (open.size < end && !open.isFull) {
      const isLastQuarter = open.size >= threeQuarters
      const next = this.#takeFromSources(sources, isLastQuarter)
      if (next === undefined) break
      open.taken.push(next)
      if (!forward(open, next)) steps.take(next.command, next.delivery)
      const pendingEnd = Math.min(open.size + PENDING_AT_ONCE_MAX, isLastQuarter ? end : threeQuarters)
      do yield
      while (takeNextPending(steps, pendingEnd))
    }
    // Pending messages fill the room that is left.
    while (takeNextPending(steps, end)) yield
  }

  /** Leaves the commands that arrive from now on to the next slice. */
  excludeArrivals({ size, internalSize }: CommandSources): void {
    this.#internalLeft = Math.min(this.#internalLeft, internalSize)
    this.#externalLeft = Math.min(this.#externalLeft, size - internalSize)
  }

  /** Chooses the next command. Internal commands, such as timers and results, go first, except in the last quarter. */
  #takeFromSources(sources: CommandSources, isLastQuarter: boolean): Taken | undefined {
    const { pending, options } = this.#steps.open
    const { pendingCommandsMax, pendingBytesMax } = options.limits
    // Backpressure: external commands wait while many messages between actors are pending.
    if (pending.size >= pendingCommandsMax / 2 || pending.bytes >= pendingBytesMax / 2)
      return this.#nextInternal(sources)
    if (!isLastQuarter) return this.#nextInternal(sources) ?? this.#nextExternal(sources)
    // If two timers are due at the same time, the second must not overtake messages sent by the first.
    return this.#nextExternal(sources) ?? (pending.size === 0 ? this.#nextInternal(sources) : undefined)
  }

  #nextInternal(sources: CommandSources): Taken | undefined {
    return this.#internalLeft-- > 0 ? sources.takeInternal() : undefined
  }

  #nextExternal(sources: CommandSources): Taken | undefined {
    return this.#externalLeft-- > 0 ? sources.takeExternal() : undefined
  }
}

/** Steps the oldest pending command, unless the commit has `max` commands. Returns whether it has done so. */
export function takeNextPending(steps: Steps, max: number): boolean {
  const { open } = steps
  const next = open.size < max && !open.isFull ? open.pending.shift() : undefined
  if (next === undefined) return false
  // Even a command without effect must be removed from the stored list.
  if (open.base.pending.length > 0) open.changesPending = true
  steps.take(next)
  return true
}

/**
 * Routes an event that a custom action has sent like the messages of a step, since it must arrive after those and its
 * target may be in another shard. Returns false for any other command.
 */
export function forward(open: OpenCommit, { command, delivery }: Taken): boolean {
  if (delivery !== undefined || !isOfAction(command)) return false
  open.size++
  open.bytes += knownLength(command)
  open.changesPending = true
  open.send(command)
  return true
}
