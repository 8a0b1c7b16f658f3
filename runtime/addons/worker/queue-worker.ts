/**
 * A worker: polls a queue for as many attempts as it has free slots for, and runs them. It outlasts any outage of the runtime.
 * A slot is free once its function has ended, so the next claims are committed together with the results.
 *
 * Invariant: a poll is not abandoned while the runtime responds, since the response may hold leases. Polls are short instead.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import type { Api } from '#actors/contract/contract.ts'
import type { LeasedTask } from '#actors/contract/queues.ts'
import type { ActivitySource } from '#actors/model/logic.ts'
import { nextTurn, within } from '#actors/ports/timers.ts'
import { ListenerList } from '#actors/util/listeners.ts'
import { KEPT_SLOT_MS } from '#runtime/core/engine/index.ts'
import { reconnectDelayMs } from '#runtime/core/util/backoff.ts'
import { type LeaseDeps, LeasedAttempt } from './leased-attempt.ts'
import { Reporter } from './reporter.ts'

/** Attempts that a worker holds for each slot, including those that have ended and whose results are not yet confirmed. */
const LEASES_PER_SLOT_MAX = 2

export type WorkerApi = Pick<Api, 'poll' | 'report'>

export interface QueueWorkerOptions extends Omit<LeaseDeps, 'reporter' | 'freed' | 'keepSlot' | 'closed'> {
  readonly api: WorkerApi
  readonly blobs: LeaseDeps['blobs']
  readonly queue: string
  readonly name?: string
  readonly activities: ReadonlyMap<string, ActivitySource>
  readonly concurrency: number
  readonly perSecond: number | undefined
  readonly leaseMs: number
  readonly graceMs: number
  /** Gets the runtime's option `redact` before an attempt begins. */
  readonly onRedact?: (names: readonly string[]) => void
}

export class QueueWorker {
  readonly #options: QueueWorkerOptions
  readonly #leaseDeps: LeaseDeps
  readonly #attempts = new ListenerList<LeasedAttempt>()
  /** Each frees the slot of a function that has timed out and still runs. */
  readonly #keptSlots = new Set<() => void>()
  #takenSlots = 0
  #running: Promise<void> = Promise.resolve()
  #isStopping = false
  #wake: () => void = () => {}

  constructor(options: QueueWorkerOptions) {
    this.#options = options
    const freed = () => {
      this.#takenSlots--
      // A poll for no attempts would hold up the next one.
      if (this.#wanted > 0) this.#wake()
    }
    const closed = (attempt: LeasedAttempt) => {
      this.#attempts.leave(attempt.slot!)
      this.#wake()
    }
    this.#leaseDeps = {
      ...options,
      reporter: new Reporter(options),
      freed,
      closed,
      keepSlot: () => this.#keepSlot(),
    }
  }

  /**
   * Takes a slot for a function that has timed out but still runs, and returns the function that frees the slot. The
   * timed-out function may never return, so the slot is freed after `KEPT_SLOT_MS` at the latest.
   */
  #keepSlot(): (() => void) | undefined {
    if (this.#isStopping) return undefined
    const free = (): void => {
      if (!this.#keptSlots.delete(free)) return
      cancelTimer()
      this.#leaseDeps.freed()
    }
    const cancelTimer = this.#options.clock.after(KEPT_SLOT_MS, free)
    this.#takenSlots++
    this.#keptSlots.add(free)
    return free
  }

  /** Notifies the runtime that this worker is connected. @throws PerdureError when that fails */
  async announce(): Promise<void> {
    // A poll for 0 attempts takes no work.
    await this.#poll(0)
  }

  start(): void {
    this.#running = this.#run()
  }

  /**
   * Stops the worker. Attempts have `graceMs` to end, then `stopMsMax` with their signal aborted. The rest are returned
   * to the queue.
   */
  async stop(graceMs = this.#options.graceMs): Promise<void> {
    const { clock, limits } = this.#options
    this.#isStopping = true
    for (const free of this.#keptSlots) free()
    this.#wake()
    await within(clock, graceMs, () => this.#running)
    for (const { attempt } of this.#attempts.all()) attempt.interrupt('the worker is stopping')
    await within(clock, limits.stopMsMax, () => this.#running)
    for (const { attempt } of this.#attempts.all()) attempt.abandon()
    await within(clock, limits.remoteReplyMsMax, () => this.#running)
    for (const attempt of this.#attempts.all()) attempt.close('the worker has stopped')
  }

  #poll(max: number): Promise<readonly LeasedTask[]> {
    const { api, limits, queue, activities, perSecond, leaseMs, name } = this.#options
    return api.poll({
      queue,
      max,
      activities: [...activities.keys()],
      perSecond,
      leaseMs,
      worker: name,
      timeoutMs: limits.queueRefreshMs,
    })
  }

  /** How many more attempts the worker can take now. */
  get #wanted(): number {
    const { concurrency } = this.#options
    return Math.min(concurrency - this.#takenSlots, LEASES_PER_SLOT_MAX * concurrency - this.#attempts.size)
  }

  async #run(): Promise<void> {
    const { clock, limits, logger, queue } = this.#options
    let failures = 0
    while (!this.#isStopping) {
      try {
        for (const task of await this.#poll(this.#wanted)) this.#begin(task)
        failures = 0
        if (this.#wanted === 0) await this.#pause(limits.queueRefreshMs)
        // One poll for all slots that become free in this turn.
        await nextTurn(clock)
      } catch (error) {
        if (this.#isStopping) break
        // An outage is logged once, at its second failure.
        if (failures === 1)
          logger.warn(
            { queue, error: toErrorValue(error) },
            'the worker cannot poll its queue and keeps trying',
          )
        await this.#pause(reconnectDelayMs(failures++))
      }
    }
    while (this.#attempts.size > 0) await this.#pause(limits.queueRefreshMs)
  }

  #begin(task: LeasedTask): void {
    const { activities, clock, onRedact } = this.#options
    if (task.redact !== undefined) onRedact?.(task.redact)
    // An upgrade of the actor may have renamed the activity while it was claimed, so this worker may not have it. The
    // attempt is then released without running, and any activity will do for the constructor.
    const source = activities.get(task.activity)
    const leased = new LeasedAttempt(task, source ?? [...activities.values()][0]!, this.#leaseDeps)
    leased.slot = this.#attempts.enter(leased)
    this.#takenSlots++
    if (this.#isStopping || source === undefined) leased.release()
    else leased.attempt.start(clock.now())
  }

  /** Waits for `ms`, or until a slot can be used again, an attempt closes, or the worker is stopping. */
  #pause(ms: number): Promise<void> {
    return new Promise(resolve => {
      const cancel = this.#options.clock.after(ms, resolve)
      this.#wake = () => {
        this.#wake = () => {}
        cancel()
        resolve()
      }
    })
  }
}
