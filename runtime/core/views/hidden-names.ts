/**
 * The fields that a process hides when it serves a runtime elsewhere: those of its own option `redact`, and those that
 * the runtime hides. Each deploy may add to the runtime's list, so that list is read again while requests come.
 */

import type { Api, VerbName } from '#actors/contract/contract.ts'
import type { Description } from '#actors/contract/views.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { within } from '#actors/ports/timers.ts'

/** How long the runtime's list is used before it is read again. */
const USED_MS = 1_000
/** In a cluster, one shard answers for the list. Its outage must not hold up the requests to the other shards. */
const WAIT_MS_MAX = 1_000

export class HiddenNames {
  /** All names so far. A name is never removed, since old data may have the field. */
  readonly all: Set<string>
  readonly #clock: Clock
  #isKnown = false
  #readAt = Number.NEGATIVE_INFINITY
  /** The read that is in progress, and a wait for it that ends after `WAIT_MS_MAX` and never rejects. */
  #reading: { readonly read: Promise<void>; readonly wait: Promise<unknown> } | undefined

  constructor(own: readonly string[] | undefined, clock: Clock) {
    this.all = new Set(own)
    this.#clock = clock
  }

  /** Whether the runtime's list has been read at least once. */
  get isKnown(): boolean {
    return this.#isKnown
  }

  add({ redact = [] }: Pick<Description, 'redact'>): void {
    for (const name of redact) this.all.add(name)
    this.#isKnown = true
    this.#readAt = this.#clock.elapsed()
  }

  /**
   * Reads the runtime's list again if it is out of date. If that read fails or is slow, the last list stays in use.
   * Without a last list, the error of the read is thrown, so that a request fails rather than shows a hidden value.
   * Only `system` and `doctor` then go on, since an operator needs them during an outage.
   */
  async refresh(api: Pick<Api, 'describe'>, verb: VerbName): Promise<void> {
    if (this.#clock.elapsed() - this.#readAt <= USED_MS) return
    this.#reading ??= this.#read(api)
    const canGoOn = this.#isKnown || verb === 'system' || verb === 'doctor'
    await (canGoOn ? this.#reading.wait : this.#reading.read)
  }

  #read(api: Pick<Api, 'describe'>) {
    const read = api
      .describe()
      .then(description => this.add(description))
      .finally(() => {
        this.#reading = undefined
      })
    return { read, wait: within(this.#clock, WAIT_MS_MAX, () => read.catch(() => {})) }
  }
}
