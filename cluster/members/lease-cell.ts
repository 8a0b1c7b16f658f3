/**
 * The state of the lease, in memory that two threads share: the heartbeat thread renews the lease, and the engine's
 * thread asks whether it holds. With messages instead of shared memory, the answer after a freeze would wait behind
 * other queued messages.
 *
 * The lease is checked against two clocks: the monotonic clock, which is the same in all threads, and the wall clock,
 * which also advances while the machine sleeps.
 *
 * Invariant: a thread that sees a renewal also sees every loss of the lease that came before that renewal.
 */

/** One moment on both clocks. */
export interface Instant {
  readonly steadyNs: bigint
  readonly wallMs: number
}

export function instant(): Instant {
  return { steadyNs: process.hrtime.bigint(), wallMs: Date.now() }
}

// The indexes of the fields. `STEADY` and `WALL` hold the time of the last renewal on each clock, and `STEADY` is 0
// while there is no lease. `LOSSES` counts how often the lease has ended.
const STEADY = 0
const WALL = 1
const LOSSES = 2
const FIELDS = 3
const NS_PER_MS = 1_000_000n

export class LeaseCell {
  readonly buffer: SharedArrayBuffer
  readonly #fields: BigInt64Array

  /** @param buffer the buffer of the cell in the other thread. */
  constructor(buffer = new SharedArrayBuffer(FIELDS * BigInt64Array.BYTES_PER_ELEMENT)) {
    this.buffer = buffer
    this.#fields = new BigInt64Array(buffer)
  }

  /** Records a renewal by a write that began at `begun`. */
  renewed(begun: Instant): void {
    Atomics.store(this.#fields, WALL, BigInt(begun.wallMs))
    Atomics.store(this.#fields, STEADY, begun.steadyNs)
  }

  /** Ends the lease. A later one belongs to a new session. Must be called before that is renewed. */
  lost(): void {
    Atomics.add(this.#fields, LOSSES, 1n)
    Atomics.store(this.#fields, STEADY, 0n)
  }

  /** Whether it was renewed less than `termMs` ago and was not lost since the caller's `lossesKnown`. */
  isFresh(termMs: number, lossesKnown: number, now: Instant = instant()): boolean {
    // Losses are read last, so that none before the renewal can be missed.
    const steady = Atomics.load(this.#fields, STEADY)
    const wall = Atomics.load(this.#fields, WALL)
    if (Number(Atomics.load(this.#fields, LOSSES)) !== lossesKnown || steady === 0n) return false
    return now.steadyNs - steady < BigInt(termMs) * NS_PER_MS && now.wallMs - Number(wall) < termMs
  }

  /** Since the write began that renewed the lease last; undefined when there is no lease. */
  ageMs(now: Instant = instant()): number | undefined {
    const steady = Atomics.load(this.#fields, STEADY)
    return steady === 0n ? undefined : Number((now.steadyNs - steady) / NS_PER_MS)
  }

  get losses(): number {
    return Number(Atomics.load(this.#fields, LOSSES))
  }
}
