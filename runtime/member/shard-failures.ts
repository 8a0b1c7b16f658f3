/**
 * Decides what to do when a shard fails on this member. If its journal does not match the log, the journal is repaired
 * (shard-healing.ts), or the shard is stopped here permanently. After other failures it is tried again later.
 */
import { toErrorValue } from '../../actors/codec.js'
import { LogMismatchError } from '../../actors/errors.js'
import type { Limits } from '../../actors/limits.js'
import type { HostLogger } from '../observe/observer.js'
import type { ShardHealing } from './shard-healing.js'

interface FailuresDeps {
  readonly healing: ShardHealing
  readonly limits: Limits
  readonly logger: HostLogger
}

export class ShardFailures {
  readonly #deps: FailuresDeps
  readonly #drop: (shard: number) => Promise<void>
  readonly #broken = new Map<number, unknown>()
  readonly #known = new WeakSet<LogMismatchError>()

  /** @param drop stops the shard and closes its journal. */
  constructor(deps: FailuresDeps, drop: (shard: number) => Promise<void>) {
    this.#deps = deps
    this.#drop = drop
  }

  /** Shards that cannot run here, and why. */
  get broken(): ReadonlyMap<number, unknown> {
    return this.#broken
  }

  /** Resolves with the time after which to try the shard again, in ms. */
  async pauseAfter(shard: number, error: unknown): Promise<number> {
    const { logger, limits } = this.#deps
    try {
      if (!(error instanceof LogMismatchError)) throw error
      await this.#heal(shard, error)
    } catch (reason) {
      const facts = { shard, error: toErrorValue(reason) }
      if (reason instanceof LogMismatchError) {
        // Trying again would not help.
        this.#broken.set(shard, reason)
        logger.error(facts, 'a shard is stopped on this member: its journal and the streams do not match')
      } else logger.warn(facts, 'a shard failed on this member and will be tried again')
    }
    return limits.shardRetryMs
  }

  /** One error may be reported twice: by the host, and by a caller that waited for the shard. */
  async #heal(shard: number, mismatch: LogMismatchError): Promise<void> {
    if (this.#known.has(mismatch)) return
    this.#known.add(mismatch)
    await this.#drop(shard)
    await this.#deps.healing.heal(shard, mismatch)
  }
}
