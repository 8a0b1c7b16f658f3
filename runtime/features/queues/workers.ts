/** What the coordinator knows of workers: their open polls, which activities they run, and the rate they ask for. */

import type { LeasedTask } from '#actors/contract/queues.ts'
import { OverloadedError, UnavailableError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { BoundedMap } from '#actors/util/bounded-map.ts'
import { onAbort } from '#actors/util/listeners.ts'
import type { PollRequest } from '#runtime/core/engine/index.ts'

/** The longest wait of a poll. */
export const POLL_MS_MAX = 60_000
/** A worker counts as connected for this long after its last poll or lease. */
export const WORKER_IDLE_MS = 5_000
/** Bounds `#named`, which is emptied at this size. Workers that are still there return with their next polls. */
const NAMED_MAX = 1_000

export interface Poll {
  readonly request: PollRequest
  /** Set while attempts are being claimed for the poll. The poll then stays open, even if its time is over. */
  isClaiming: boolean
  isExpired: boolean
  end(result: readonly LeasedTask[] | UnavailableError): void
}

export class Workers {
  readonly #clock: Clock
  readonly #limits: Limits
  /** By queue, oldest first. */
  readonly #polls = new Map<string, Set<Poll>>()
  /** When a worker was last seen, by queue and activity. */
  readonly #seenAt: BoundedMap<string, number>
  /** The rate that a worker has asked for, by queue. It lapses unless a further poll repeats it. */
  readonly #rates: BoundedMap<string, { readonly perSecond: number; readonly until: number }>
  /** When a worker with a name last polled, by queue and name. */
  readonly #named = new Map<string, { readonly request: PollRequest; readonly at: number }>()
  #open = 0

  constructor(clock: Clock, limits: Limits) {
    this.#clock = clock
    this.#limits = limits
    this.#seenAt = new BoundedMap(limits.remoteRequestsMax)
    this.#rates = new BoundedMap(limits.remoteRequestsMax)
  }

  /** @throws OverloadedError */
  async open(request: PollRequest): Promise<readonly LeasedTask[]> {
    const { queue, max, timeoutMs, perSecond, signal } = request
    const { remoteRequestsMax } = this.#limits
    if (perSecond !== undefined)
      this.#rates.keep(queue, { perSecond, until: this.#clock.elapsed() + timeoutMs + POLL_MS_MAX })
    this.#notePoll(request)
    // A poll for no attempts only tells that the worker is there, and what its rate is.
    if (max === 0 || signal?.aborted === true) return []
    if (this.#open >= remoteRequestsMax)
      throw new OverloadedError('the list of open polls', remoteRequestsMax)
    const polls = this.#polls.get(queue) ?? new Set()
    return new Promise((resolve, reject) => {
      const expire = () => {
        poll.isExpired = true
        if (!poll.isClaiming) poll.end([])
      }
      // Only a test's clock has `forWorker`. It also counts real time, since a worker has a clock of its own.
      const ofWorker = request.worker === undefined ? undefined : this.#clock.forWorker?.(timeoutMs, expire)
      const cancel = ofWorker ?? this.#clock.after(timeoutMs, expire)
      const unlisten = signal && onAbort(signal, expire)
      const end: Poll['end'] = result => {
        cancel()
        unlisten?.()
        this.#open--
        polls.delete(poll)
        if (polls.size === 0) this.#polls.delete(queue)
        this.#notePoll(request)
        if (result instanceof UnavailableError) reject(result)
        else resolve(result)
      }
      const poll: Poll = { request, isClaiming: false, isExpired: false, end }
      this.#open++
      this.#polls.set(queue, polls.add(poll))
    })
  }

  #notePoll(request: PollRequest): void {
    const { queue, activities, worker } = request
    this.noteActive(queue, activities)
    if (worker === undefined) return
    if (this.#named.size >= NAMED_MAX) this.#named.clear()
    this.#named.set(keyOf(queue, worker), { request, at: this.#clock.elapsed() })
  }

  /** The workers of the activity that poll, or have just done so. One whose slots are all taken may be missing. */
  namesOf(queue: string, src: string): string[] {
    const recent = [...this.#named.values()].filter(
      ({ request, at }) =>
        request.queue === queue &&
        request.activities?.includes(src) !== false &&
        at + WORKER_IDLE_MS > this.#clock.elapsed(),
    )
    const names = [...this.pollsFor(queue, src), ...recent].flatMap(({ request }) => request.worker ?? [])
    return [...new Set(names)].sort()
  }

  /**
   * Notes that a worker of the queue is there.
   * @param activities those that the worker runs; undefined stands for all
   */
  noteActive(queue: string, activities: readonly string[] | undefined): void {
    for (const src of activities ?? [undefined]) this.#seenAt.keep(keyOf(queue, src), this.#clock.elapsed())
  }

  /** The open polls that accept the activity. */
  *pollsFor(queue: string, src: string): Generator<Poll> {
    for (const poll of this.#polls.get(queue) ?? [])
      if (poll.request.activities?.includes(src) !== false) yield poll
  }

  /** Until when the activity has a worker without further polls, in the time of `clock.elapsed()`. */
  connectedUntil(queue: string, src: string): number {
    const isPolled = this.pollsFor(queue, src).next().done !== true
    // The key undefined stands for workers that run all activities of the queue.
    const seenAt = [src, undefined].map(
      candidate => this.#seenAt.get(keyOf(queue, candidate)) ?? Number.NEGATIVE_INFINITY,
    )
    return (isPolled ? this.#clock.elapsed() : Math.max(...seenAt)) + WORKER_IDLE_MS
  }

  isConnected(queue: string, src: string): boolean {
    return this.connectedUntil(queue, src) > this.#clock.elapsed()
  }

  /** The rate that a worker of the queue has stated last. */
  perSecond(queue: string): number | undefined {
    const rate = this.#rates.get(queue)
    return rate !== undefined && this.#clock.elapsed() < rate.until ? rate.perSecond : undefined
  }

  close(): void {
    for (const poll of [...this.#polls.values()].flatMap(polls => [...polls])) {
      poll.isExpired = true
      if (!poll.isClaiming)
        poll.end(
          new UnavailableError('the queue coordinator is stopping or moving to another member: poll again'),
        )
    }
  }
}

function keyOf(queue: string, src: string | undefined): string {
  return JSON.stringify([queue, src])
}
