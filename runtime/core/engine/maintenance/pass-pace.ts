/**
 * Limits the share of the time that a pass over a shard's actors takes (deploy-pass.ts, attribute-backfill.ts). The
 * pass works in short slices, and rests after each in proportion to its length. A virtual clock stands still during a
 * slice, so a test's pass never rests.
 */

import type { Commit } from '#actors/model/commit.ts'
import type { ShardOptions } from '../ports/shard-options.ts'

type PaceDeps = Pick<ShardOptions, 'clock' | 'hosts'>

/** A slice ends after this time, or after this many pieces of work. A longer slice needs fewer commits. */
const SLICE_MS = { busy: 1, quiet: 10 }
const SLICE_PIECES_MAX = 32
/** A longer slice was most likely interrupted, as by a garbage collection, and earns no longer rest. */
const COUNTED_MS_MAX = 25
/** The share of the process's time that each kind of pass takes on all its shards, with and without other commands. */
const SHARE = { busy: 0.2, quiet: 0.5 }
/** A shard counts as busy for this long after a command. */
const BUSY_MS = 1_000

export class PassPace {
  readonly #deps: PaceDeps
  #busyUntil = Number.NEGATIVE_INFINITY
  #sliceBegan = 0
  #pieces = 0

  constructor(deps: PaceDeps) {
    this.#deps = deps
  }

  noteCommit({ entries }: Commit): void {
    // Nobody waits for a timer's step, and the entries that the deploy pass itself causes are those of operations.
    if (entries.some(({ command: { kind } }) => kind !== 'operator' && kind !== 'timer'))
      this.#busyUntil = this.#deps.clock.elapsed() + BUSY_MS
  }

  beginSlice(): void {
    this.#sliceBegan = this.#deps.clock.elapsed()
    this.#pieces = 0
  }

  /** Counts one piece of work, and returns whether the slice has room for another. */
  continuesSlice(): boolean {
    const now = this.#deps.clock.elapsed()
    const sliceMs = now < this.#busyUntil ? SLICE_MS.busy : SLICE_MS.quiet
    return ++this.#pieces < SLICE_PIECES_MAX && now - this.#sliceBegan < sliceMs
  }

  /**
   * Returns the milliseconds for which the pass must rest.
   * @param hasSentCommands whether the slice has caused steps. It then counts twice, for them and their commit.
   */
  endSlice(hasSentCommands = false): number {
    const now = this.#deps.clock.elapsed()
    const isBusy = now < this.#busyUntil
    const shards = Math.max(1, this.#deps.hosts?.() ?? 1)
    // Nothing competes with the pass of a single quiet shard, and the event loop still turns after each slice.
    if (!isBusy && shards === 1) return 0
    const sliceMs = Math.min(now - this.#sliceBegan, COUNTED_MS_MAX)
    const workMs = hasSentCommands ? 2 * sliceMs : sliceMs
    const share = (isBusy ? SHARE.busy : SHARE.quiet) / shards
    // The next slice begins when the work has become that share of the time since the beginning of this one.
    return Math.ceil(workMs / share - sliceMs)
  }
}
