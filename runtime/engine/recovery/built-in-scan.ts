/**
 * Dispatches the pending work of built-in actors. The scan of all actors (pending-work-scan.ts) goes in address order and
 * waits while users' activities have a backlog, so it may reach them late.
 *
 * A mark of losses covers all addresses up to one, so this scan cannot use marks: each actor counts its losses by an order
 * first. Invariant: an actor is dispatched as last committed, since nothing is read ahead.
 */
import { BUILT_IN_PREFIX, isBuiltIn } from '../../../actors/address.js'
import type { StoredRecord, WorkCursor } from '../../../actors/journal.js'
import type { ActorWork } from '../step/lost-attempts.js'
import type { LostAttempts } from './lost-attempts.js'
import type { ScanDeps } from './scan-deps.js'

export class BuiltInScan {
  readonly #deps: ScanDeps
  readonly #lostAttempts: LostAttempts
  readonly #actorOf: (stored: StoredRecord) => ActorWork | undefined
  #cursor: WorkCursor | undefined
  #isWanted: boolean
  /** Whether the scan has found an actor, and waits until attempts may begin. */
  #isArriving = false

  constructor(
    lostAttempts: LostAttempts,
    deps: ScanDeps,
    actorOf: (stored: StoredRecord) => ActorWork | undefined,
  ) {
    this.#deps = deps
    this.#lostAttempts = lostAttempts
    this.#actorOf = actorOf
    this.#isWanted = deps.journal.position > 0
  }

  get canAdvance(): boolean {
    if (this.#deps.wantsMore('builtIn')) return true
    if (this.#cursor === undefined && !this.#isWanted) return false
    return this.#deps.hasRoom('builtIn') && (!this.#isArriving || this.#lostAttempts.arrive())
  }

  again(): void {
    this.#isWanted = true
  }

  /** Dispatches up to `limit` actors. */
  advance(limit: number): void {
    if (this.#deps.takeOverflow('builtIn')) this.#isWanted = true
    if (!this.canAdvance) return
    if (this.#cursor === undefined) this.#isWanted = false
    this.#cursor ??= this.#deps.journal.pendingWork(BUILT_IN_PREFIX)
    const page = this.#cursor.next(limit)
    const found = page.filter(({ record }) => isBuiltIn(record.address))
    if (found.length === 0 || found.length < page.length) this.#cursor = undefined
    this.#isArriving = found.length > 0 && !this.#lostAttempts.arrive()
    if (this.#isArriving) {
      this.#cursor = undefined
      this.#isWanted = true
    } else for (const stored of found) this.begin(stored)
  }

  /**
   * Also for the scan of all actors. If that began an attempt by its mark, an order that is stored and not yet stepped would
   * miss the loss of this attempt.
   */
  begin(stored: StoredRecord): void {
    const actor = this.#actorOf(stored)
    if (actor === undefined) return
    if (this.#lostAttempts.holds(actor)) this.#deps.submit(this.#lostAttempts.order(actor.record))
    else this.#deps.run(this.#lostAttempts.counted(actor))
  }
}
