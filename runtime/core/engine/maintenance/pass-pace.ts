/**
 * Limits the share of the time that the deploy pass takes (deploy-pass.ts). The pass works in short slices, and rests
 * after each in proportion to its length. A virtual clock stands still during a slice, so a test's pass never rests.
 */

import type { ShardOptions } from '../ports/shard-options.ts'

type PaceDeps = Pick<ShardOptions, 'clock' | 'hosts'>

/** A slice ends after this time, or after this many pieces of work. A longer slice needs fewer commits. */
const SLICE_MS = { busy: 1, quiet: 10 }
const SLICE_PIECES_MAX = 32
/** A longer slice was most likely interrupted, as by a garbage collection, and earns no longer rest. */
const COUNTED_MS_MAX = 25
/** The share of the process's time that the passes of its shards take together, with and without other commands. */
const SHARE = { busy: 0.2, quiet: 0.5 }
/** A shard counts as busy for this long after a command. */
const BUSY_MS = 1_000

export class PassPace {
  readonly #deps: PaceDeps
  readonly #wake: () => void
  #busyUntil = Number.NEGATIVE_INFINITY
  #sliceBegan = 0
  #pieces = 0
  #cancelRest: (() => void) | undefined

  constructor(deps: PaceDeps, wake: () => void) {
    this.#deps = deps
    this.#wake = wake
  }

  get isResting(): boolean {
    return this.#cancelRest !== undefined
  }

  noteTraffic(): void {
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

  /** @param hasSentCommands whether steps will repeat the work of the slice, which then counts twice */
  endSlice(hasSentCommands: boolean): void {
    const now = this.#deps.clock.elapsed()
    const isBusy = now < this.#busyUntil
    const shards = Math.max(1, this.#deps.hosts?.() ?? 1)
    // Nothing competes with the pass of a single quiet shard, and the event loop still turns after each slice.
    if (!isBusy && shards === 1) return
    const sliceMs = Math.min(now - this.#sliceBegan, COUNTED_MS_MAX)
    const workMs = hasSentCommands ? 2 * sliceMs : sliceMs
    const share = (isBusy ? SHARE.busy : SHARE.quiet) / shards
    // The next slice begins when the work has become that share of the time since the beginning of this one.
    if (sliceMs > 0 && !this.isResting) this.rest(Math.ceil(workMs / share - sliceMs))
  }

  rest(forMs: number): void {
    const { clock } = this.#deps
    this.#cancelRest = (clock.inBackground ?? clock.after).call(clock, forMs, () => {
      this.#cancelRest = undefined
      this.#wake()
    })
  }

  stop(): void {
    this.#cancelRest?.()
  }
}
