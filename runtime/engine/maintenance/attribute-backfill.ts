/**
 * Backfills the attribute index for actors that have not been stepped since their definition's attributes changed. Runs
 * in the background in small pages. Progress is stored, so it resumes after a restart.
 *
 * It starts once all earlier commits are materialized. Actors stepped after that get their attributes in the step.
 */

import { toErrorValue } from '../../../actors/codec/codec.js'
import type { Address } from '../../../actors/model/address.js'
import { type Attributes, storedAttributes } from '../../../actors/model/attributes.js'
import type { Behavior } from '../../../actors/model/definition.js'
import { CURRENT_FORMAT, FORMAT_OF } from '../../../actors/model/formats.js'
import type { AttributeIndexProgress, ListedActor } from '../../../actors/ports/journal.js'
import { runDeterministically } from '../../../machines/index.js'
import type { Extension } from '../commit/extension.js'
import type { ShardOptions } from '../ports/shard-options.js'
import { revive, snapshotOf } from '../step/actor-instance.js'

type BackfillDeps = Pick<
  ShardOptions,
  'journal' | 'bindings' | 'clock' | 'limits' | 'logger' | 'format' | 'time'
>

/** Actors per page: 1–2 ms of work. */
const ACTORS = 64
/** Pause between pages, which leaves most of the time to commands. */
const PAUSE_MS = 5
/** Longest interval between checks whether the backfill can start. */
const WAIT_MS_MAX = 60_000

export class AttributeBackfill implements Extension {
  readonly #deps: BackfillDeps
  readonly #since: number
  /** Definitions still to backfill. */
  #remaining: readonly Behavior[]
  #progress: AttributeIndexProgress | undefined
  #failed = 0
  #waitMs = 0
  #cancel: (() => void) | undefined

  constructor(deps: BackfillDeps) {
    this.#deps = deps
    this.#since = deps.clock.now()
    this.#remaining = deps.bindings.all.filter(one => {
      if (one.attributes === undefined) return false
      const entered = deps.journal.attributeIndexProgress(one.type, one.version)
      return entered?.by !== one.attributes.fingerprint || entered.to !== undefined
    })
    this.#next()
  }

  stop(): void {
    this.#remaining = []
    this.#cancel?.()
  }

  #next(): void {
    const [behavior] = this.#remaining
    if (behavior === undefined) return
    this.#progress = this.#deps.journal.attributeIndexProgress(behavior.type, behavior.version)
    this.#failed = 0
    this.#waitMs = this.#deps.limits.settleAfterMs
    this.#later(this.#waitMs)
  }

  #later(delayMs: number): void {
    this.#cancel = this.#deps.clock.after(delayMs, () => this.#advance())
  }

  #advance(): void {
    const [behavior] = this.#remaining
    if (behavior === undefined) return
    const { journal, format = () => CURRENT_FORMAT } = this.#deps
    const { since } = journal.backlog()
    if (format() < FORMAT_OF.attributes || (since !== undefined && since <= this.#since)) {
      this.#waitMs = Math.min(WAIT_MS_MAX, 2 * this.#waitMs)
      return this.#later(this.#waitMs)
    }
    if (this.#indexPage(behavior)) {
      this.#remaining = this.#remaining.slice(1)
      this.#next()
    } else this.#later(PAUSE_MS)
  }

  /** Indexes the next page. Returns true if it was the last. */
  #indexPage(behavior: Behavior): boolean {
    const { journal } = this.#deps
    const { type, version } = behavior
    const by = behavior.attributes!.fingerprint
    const after = this.#progress?.by === by ? this.#progress.to : undefined
    const page = journal.list({
      roots: true,
      type,
      version,
      limit: ACTORS,
      after,
    })
    const isEnd = page.length < ACTORS
    const entered = { by, to: isEnd ? undefined : page.at(-1)!.address }
    const actors = page.flatMap(({ address, seq }: ListedActor) => {
      const attributes = this.#attributesOf(address, behavior)
      return attributes === undefined ? [] : [{ address, seq, attributes }]
    })
    journal.indexAttributes({ type, version, from: this.#progress, entered, actors })
    this.#progress = entered
    return isEnd
  }

  #attributesOf(address: Address, behavior: Behavior): Attributes | undefined {
    const { journal, bindings, limits, logger } = this.#deps
    try {
      const stored = journal.read(address)
      if (stored === undefined || stored.stale !== undefined) return undefined
      const { record } = stored
      if (!bindings.hasCode(record)) return record.attributes
      const snapshot = snapshotOf(revive(record, bindings.of(record)))
      const computed = runDeterministically({ at: record.at, seed: 0 }, () =>
        behavior.attributes!.of(snapshot),
      )
      return storedAttributes(computed, limits)
    } catch (error) {
      if (this.#failed++ === 0)
        logger.warn(
          { actor: address, error: toErrorValue(error) },
          'the attributes of an actor could not be computed: searches by attribute may miss it',
        )
      return undefined
    }
  }
}
