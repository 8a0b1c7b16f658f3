/**
 * Logs a new dead letter at once, with its receiver and its event type. The log's rate stays limited: of letters that
 * are alike, only the first in 10 s is named. `DeadLetterLimiter` logs how many there were.
 */

import { nameOrCode } from '#actors/errors/wire-error.ts'
import { typeOf } from '#actors/model/address.ts'
import type { FailureReport } from '../commit/failure-report.ts'
import type { ShardOptions } from '../ports/shard-options.ts'

const PERIOD_MS = 10_000
const LINES_PER_PERIOD_MAX = 10

export class DeadLetterLog {
  readonly #options: Pick<ShardOptions, 'clock' | 'logger'>
  /** The kinds of letters that were logged in this period. */
  readonly #logged = new Set<string>()
  #periodEndsAt = Number.NEGATIVE_INFINITY

  constructor(options: Pick<ShardOptions, 'clock' | 'logger'>) {
    this.#options = options
  }

  note({ kind, message, address, event, error, fields }: FailureReport): void {
    // A failure with a message of its own, as when the actor's code has thrown, is logged already.
    if (kind !== 'deadLetter' || message !== undefined) return
    const { clock, logger } = this.#options
    if (clock.now() >= this.#periodEndsAt) {
      this.#logged.clear()
      this.#periodEndsAt = clock.now() + PERIOD_MS
    }
    const letterKind = `${typeOf(address)} ${nameOrCode(error)} ${event}`
    if (this.#logged.has(letterKind) || this.#logged.size >= LINES_PER_PERIOD_MAX) return
    this.#logged.add(letterKind)
    logger.warn(
      { actor: address, event, ...fields, error },
      "a command became a dead letter: see 'perdure dead list'",
    )
  }
}
