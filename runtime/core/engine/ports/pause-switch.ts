/**
 * Whether a runtime is paused. All its shards follow one switch, which is stored in its data directory or in its
 * cluster.
 */

import type { Pause } from '#actors/contract/views.ts'
import type { HostLogger } from '../../util/default-logger.ts'

/**
 * Stores a pause, keeping an existing one, or ends the pause if given undefined. Resolves with what is
 * stored.
 */
export type StorePause = (wanted: Pause | undefined) => Promise<Pause | undefined>

export class PauseSwitch {
  readonly #store: StorePause
  readonly #logger: HostLogger
  readonly #listeners = new Set<() => void>()
  #current: Pause | undefined
  /** The write in progress. All shards of a member request the same change, and share this write. */
  #writing: { readonly isPause: boolean; readonly done: Promise<void> } | undefined

  constructor(store: StorePause, logger: HostLogger) {
    this.#store = store
    this.#logger = logger
  }

  get current(): Pause | undefined {
    return this.#current
  }

  /** Resolves once the change is stored, and the shards of this process follow it. */
  set(wanted: Pause | undefined): Promise<void> {
    const isPause = wanted !== undefined
    if (this.#writing?.isPause === isPause) return this.#writing.done
    // If the opposite change is being written, this write follows it, whether that one succeeds or fails.
    const write = async () => this.follow(await this.#store(wanted))
    const done = (this.#writing?.done.then(write, write) ?? write()).finally(() => {
      if (this.#writing?.done === done) this.#writing = undefined
    })
    this.#writing = { isPause, done }
    return done
  }

  /** Adopts what is stored. */
  follow(stored: Pause | undefined): void {
    const before = this.#current
    this.#current = stored
    if ((before === undefined) === (stored === undefined)) return
    this.#logger.warn(
      { ...(stored ?? before) },
      stored === undefined
        ? 'the runtime is resumed'
        : "the runtime is paused: no activity, timer, schedule or consumer begins until 'perdure resume'",
    )
    for (const listener of this.#listeners) listener()
  }

  /** Returns a function that removes the listener. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }
}
