/**
 * Remembers the events whose last attempt has failed in this consumer, so that another consumer makes the next one.
 *
 * All consumers ask for an event when its retry is due, and the first request wins. The consumer on the owner of the
 * group's shard has the shortest way, so if only its member could not reach a service, it would fail every retry.
 */
import type { GroupState, PendingEvent } from './group-state.ts'

/** Longer than another member needs to learn of the group's state and to send its `SYNC`. */
const HEAD_START_MS = 100

export class OwnFailures {
  /** By offset, how many failures the event has with the one that happened here. */
  readonly #failures = new Map<string, number>()

  /** @param event as it was leased, before the attempt that has failed */
  note({ offset, failures = 0 }: PendingEvent): void {
    this.#failures.set(offset, failures + 1)
  }

  /** Forgets the events that are no longer pending. */
  follow({ pending }: GroupState): void {
    if (this.#failures.size === 0) return
    const offsets = new Set(pending.map(({ offset }) => offset))
    for (const offset of this.#failures.keys()) if (!offsets.has(offset)) this.#failures.delete(offset)
  }

  /** For how long after its due time this consumer leaves the event's retry to the others. */
  headStartMs({ offset, failures = 0 }: PendingEvent): number {
    return this.#failures.get(offset) === failures ? HEAD_START_MS : 0
  }
}
