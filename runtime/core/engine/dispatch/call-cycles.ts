/**
 * Warns of actors that wait for each other's replies to `calls`, which has no time limit by default. A cycle may cross
 * shards, so this only notes who has waited long, and asks the verb `whyEach` about them. Nothing is stored: after a
 * start, the scan of pending work notes the callers again.
 */

import type { Address } from '#actors/model/address.ts'
import type { Commit } from '#actors/model/commit.ts'
import { type ActorRecord, earliestTasks, type Invocation } from '#actors/model/record.ts'
import { STUCK_MS } from '#actors/model/settlement.ts'
import { BoundedMap } from '#actors/util/bounded-map.ts'
import type { Extension } from '../commit/extension.ts'
import type { ShardOptions } from '../ports/shard-options.ts'

const CALLERS_MAX = 100_000
const CHECK_EVERY_MS = 60_000
/** The callers in one request to `whyEach`. They are few enough that the request can also follow their links. */
const CALLERS_PER_REQUEST = 20
const MESSAGE =
  "actors have waited for each other's replies for 15 minutes: cancel one of them. To prevent it, give 'calls' a timeoutMs, or use 'sends' in one direction"

export class CallCycles implements Extension {
  readonly #options: ShardOptions
  /** For each caller that is still to be checked, when its oldest open call began. */
  readonly #callers = new Map<Address, number>()
  /** For each caller that was reported as part of a cycle, when its oldest open call began. */
  readonly #reported = new BoundedMap<Address, number>(CALLERS_MAX)
  /** For each caller in a circle that was no deadlock, when it was checked last. */
  readonly #checkedAt = new Map<Address, number>()
  #cancelCheck: (() => void) | undefined

  constructor(options: ShardOptions) {
    this.#options = options
  }

  /**
   * Notes an actor that waits for a reply without a time limit. Call this for a committed record's invocations, oldest
   * first.
   */
  note(address: Address, invocation: Invocation): void {
    if (!isOpenCall(invocation) || this.#callers.has(address) || this.#callers.size >= CALLERS_MAX) return
    this.#callers.set(address, invocation.startedAt)
    this.#scheduleCheck()
  }

  committed({ records }: Commit): void {
    if (this.#callers.size === 0) return
    for (const { record } of records) if (this.#callers.has(record.address)) this.#update(record)
  }

  stop(): void {
    this.#callers.clear()
    this.#cancelCheck?.()
  }

  /** Notes the caller's oldest open call after a commit, or forgets the caller if it has none left. */
  #update({ address, invocations }: ActorRecord): void {
    for (const invocation of invocations)
      if (isOpenCall(invocation)) return void this.#callers.set(address, invocation.startedAt)
    this.#forget(address)
  }

  #forget(address: Address): void {
    this.#callers.delete(address)
    this.#checkedAt.delete(address)
  }

  /**
   * Schedules the next check. A test's clock has no background timers, so there its `advance` calls `check` instead.
   */
  #scheduleCheck(): void {
    this.#cancelCheck ??= this.#options.clock.inBackground?.(CHECK_EVERY_MS, async () => {
      await this.check()
      this.#cancelCheck = undefined
      if (this.#callers.size > 0) this.#scheduleCheck()
    })
  }

  /**
   * Asks why the callers that have waited long are waiting, and logs each deadlock.
   *
   * A call outside any circle is checked once, since the call that closes a circle gets its own check. A circle that is
   * no deadlock yet is checked every 15 minutes, since its other waits and its timed calls may end without a reply.
   */
  async check(): Promise<void> {
    const { clock, logger, whyEach } = this.#options
    const before = clock.now() - STUCK_MS
    const due = [...this.#callers].filter(
      ([address, since]) => Math.max(since, this.#checkedAt.get(address) ?? since) <= before,
    )
    while (due.length > 0 && this.#callers.size > 0) {
      const batch = new Map(due.splice(-CALLERS_PER_REQUEST))
      const views = await whyEach?.({ addresses: [...batch.keys()] }).catch(() => undefined)
      // If a shard cannot be reached, the callers stay for the next check.
      if (views === undefined) return
      for (const { id, kind, isInCircle, sentence } of views) {
        // `isInCircle` means that the actors wait for each other, but one of them can still go on or time out. A
        // deadlock is logged once for each open call, which is known by the time at which it began.
        const isDeadlocked = kind === 'cycle' && !isInCircle
        if (!isDeadlocked || this.#reported.get(id) === batch.get(id)) continue
        this.#reported.keep(id, batch.get(id)!)
        logger.warn({ actor: id, why: sentence }, MESSAGE)
      }
      const inCircles = new Set(views.filter(view => view.isInCircle).map(view => view.id))
      for (const [address, since] of batch) {
        // The call has ended during the request.
        if (this.#callers.get(address) !== since) continue
        if (inCircles.has(address)) this.#checkedAt.set(address, clock.now())
        else this.#forget(address)
      }
    }
  }
}

/** Whether the invocation waits for another actor's reply, and has no deadline. */
function isOpenCall(invocation: Invocation): boolean {
  return (
    !Number.isFinite(invocation.deadlineAt) &&
    earliestTasks(invocation).some(({ state }) => state === 'asked')
  )
}
