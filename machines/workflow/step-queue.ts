/**
 * Keeps a body within the limits of an actor. A call beyond `actorInvocationsMax` or `actorChildrenMax` is queued, and starts
 * when another has ended. Of too many timers, the earliest are set.
 *
 * Deterministic: it depends only on the body's steps and on the capacity of each entry, which is recorded if it had an effect.
 */
import TinyQueue from 'tinyqueue'
import type { Capacity } from '#actors/model/formats.ts'

/** An index in `Capacity`. */
export type CallKind = typeof INVOCATION | typeof CHILD
export const INVOCATION = 0
export const CHILD = 1
const TIMERS = 2
const STARTS = 3

/**
 * The share of an actor's timers that may be set freely. The rest is kept for timers that are due before all others.
 */
const TIMERS_SHARE = 0.9

export interface QueuedTimer {
  readonly dueAt: number
  /** Orders timers that are due at the same time. */
  readonly number: number
}

interface QueuedCall<Call> {
  readonly call: Call
  readonly number: number
}

interface Queues<Call, Timer> {
  /** The queued calls of each kind. Like `timers`, these heaps may still hold removed items, which `queued` lacks. */
  readonly calls: readonly [TinyQueue<QueuedCall<Call>>, TinyQueue<QueuedCall<Call>>]
  readonly timers: TinyQueue<Timer>
  readonly queued: Set<Call | Timer>
}

export class StepQueue<Call, Timer extends QueuedTimer> {
  /**
   * The limits of the present entry, indexed by the four constants above: the running invocations, the running
   * children, the timers, and the calls that may start in one entry. Undefined means that there are no limits.
   */
  #capacity: Capacity | undefined
  /** Whether anything has been queued at some time during this entry, so that a replay needs the entry's capacity. */
  #isBinding = false
  /** Calls started in this entry. */
  #starts = 0
  #queuedCalls = 0
  readonly #running: [invocations: number, children: number] = [0, 0]
  #setTimers: Set<Timer> | undefined
  #queues: Queues<Call, Timer> | undefined

  /** Begins an entry. */
  open(capacity: Capacity | undefined): void {
    this.#capacity = capacity
    this.#starts = 0
    if (this.isEmpty) this.#queues = undefined
    this.#isBinding = !this.isEmpty
  }

  /** The capacity of the entry, if something was queued during it. */
  get binding(): Capacity | undefined {
    return this.#isBinding ? this.#capacity : undefined
  }

  get isEmpty(): boolean {
    return this.#queues === undefined || this.#queues.queued.size === 0
  }

  /** Whether a queued call waits only for the next entry. */
  get hasStartable(): boolean {
    return this.#isStartable(INVOCATION) || this.#isStartable(CHILD)
  }

  has(call: Call): boolean {
    return this.#queues?.queued.has(call) === true
  }

  /** Returns whether the call starts now. */
  addCall(call: Call, kind: CallKind): boolean {
    // A new call must not overtake queued calls of its kind.
    if (this.#firstCall(kind) === undefined && this.#start(kind)) return true
    this.#queue(call).calls[kind].push({ call, number: ++this.#queuedCalls })
    return false
  }

  /** Returns whether the call had started. */
  removeCall(call: Call, kind: CallKind): boolean {
    if (this.#queues?.queued.delete(call) === true) return false
    this.#running[kind]--
    return true
  }

  /** Frees the slot of a call that stays pending, or takes that slot again. */
  countRunning(kind: CallKind, change: 1 | -1): void {
    this.#running[kind] += change
  }

  /** Takes the oldest queued call, if it may start. */
  nextCall(kind: CallKind): Call | undefined {
    const call = this.#firstCall(kind)
    if (call === undefined || !this.#start(kind)) return undefined
    this.#queues!.queued.delete(call)
    return call
  }

  /** Returns whether the timer is set now. */
  addTimer(timer: Timer): boolean {
    this.#setTimers ??= new Set()
    const isSet = this.#firstTimer() === undefined && this.#hasFreeTimer()
    if (isSet) this.#setTimers.add(timer)
    else this.#queue(timer).timers.push(timer)
    return isSet
  }

  /** Returns whether the timer was set. */
  removeTimer(timer: Timer): boolean {
    this.#queues?.queued.delete(timer)
    return this.#setTimers!.delete(timer)
  }

  /** Takes the earliest queued timer, if there is room for it or it is the next to fire. */
  nextTimer(): Timer | undefined {
    const timer = this.#firstTimer()
    if (timer === undefined) return undefined
    // Beyond `TIMERS_SHARE`, a timer is set only if it is due before all set timers. It would otherwise fire late.
    if (!this.#hasFreeTimer())
      for (const set of this.#setTimers!) if (byTime(set, timer) < 0) return undefined
    this.#queues!.queued.delete(timer)
    this.#setTimers!.add(timer)
    return timer
  }

  clear(): void {
    this.#queues = undefined
  }

  #max(index: number): number {
    return this.#capacity?.[index] ?? Number.POSITIVE_INFINITY
  }

  #hasFreeTimer(): boolean {
    return this.#setTimers!.size < this.#max(TIMERS) * TIMERS_SHARE
  }

  #isStartable(kind: CallKind): boolean {
    return this.#firstCall(kind) !== undefined && this.#running[kind] < this.#max(kind)
  }

  /** Counts a call as started if the limits allow that. Returns whether they do. */
  #start(kind: CallKind): boolean {
    if (this.#running[kind] >= this.#max(kind) || this.#starts >= this.#max(STARTS)) return false
    this.#running[kind]++
    this.#starts++
    return true
  }

  #queue(item: Call | Timer): Queues<Call, Timer> {
    this.#isBinding = true
    this.#queues ??= {
      calls: [new TinyQueue<QueuedCall<Call>>([], byNumber), new TinyQueue<QueuedCall<Call>>([], byNumber)],
      timers: new TinyQueue<Timer>([], byTime),
      queued: new Set(),
    }
    this.#queues.queued.add(item)
    return this.#queues
  }

  #firstCall(kind: CallKind): Call | undefined {
    if (this.#queues === undefined) return undefined
    const { calls, queued } = this.#queues
    while (calls[kind].length > 0 && !queued.has(calls[kind].peek()!.call)) calls[kind].pop()
    return calls[kind].peek()?.call
  }

  #firstTimer(): Timer | undefined {
    if (this.#queues === undefined) return undefined
    const { timers, queued } = this.#queues
    while (timers.length > 0 && !queued.has(timers.peek()!)) timers.pop()
    return timers.peek()
  }
}

function byNumber(a: QueuedCall<unknown>, b: QueuedCall<unknown>): number {
  return a.number - b.number
}

function byTime(a: QueuedTimer, b: QueuedTimer): number {
  return a.dueAt - b.dueAt || a.number - b.number
}
