/**
 * Commands that were sent and are not settled yet. A command is applied once its step is committed, and settled once
 * its order has also finished the work that followed. After a crash, the commands are sent again in the original order.
 * The duration of a command counts from its first sending and includes crashes.
 *
 * Invariants: at most `max` commands are in flight; each is first applied, then settled, each exactly once.
 */
import { build, type Histogram } from 'hdr-histogram-js'
import type { OrderCommand } from './order-record.ts'

interface Sent {
  readonly command: OrderCommand
  /** Milliseconds of a monotonic clock. */
  readonly at: number
}

export interface TimeSource {
  /** Milliseconds of a monotonic clock. */
  now(): number
}

export class CommandsInFlight {
  readonly #max: number
  readonly #clock: TimeSource
  readonly #unapplied = new Map<string, Sent>()
  readonly #unsettled = new Map<string, Sent>()
  readonly #sendToApplied = microseconds()
  readonly #sendToSettled = microseconds()
  #waiting: (() => void)[] = []
  #applied = 0

  constructor(max: number, clock: TimeSource) {
    this.#max = max
    this.#clock = clock
  }

  get size(): number {
    return this.#unapplied.size + this.#unsettled.size
  }

  /** Number of acknowledged commands. */
  get applied(): number {
    return this.#applied
  }

  /** Resolves when `isSo` returns true; checked after each change. */
  async until(isSo: () => boolean): Promise<void> {
    while (!isSo()) await new Promise<void>(resolve => this.#waiting.push(resolve))
  }

  /** Resolves when another command may be sent. */
  room(): Promise<void> {
    return this.until(() => this.size < this.#max)
  }

  send(command: OrderCommand): void {
    this.#unapplied.set(command.id, { command, at: this.#clock.now() })
  }

  noteApplied(id: string): void {
    const sent = this.#unapplied.get(id)
    // A command that was sent again may be acknowledged twice.
    if (sent === undefined) return
    this.#unapplied.delete(id)
    this.#unsettled.set(id, sent)
    this.#applied++
    this.#sendToApplied.recordValue(this.#microsecondsSince(sent))
    this.#move()
  }

  noteSettled(id: string): void {
    const sent = this.#unsettled.get(id)
    if (sent === undefined) return
    this.#unsettled.delete(id)
    this.#sendToSettled.recordValue(this.#microsecondsSince(sent))
    this.#move()
  }

  isUnapplied(id: string): boolean {
    return this.#unapplied.has(id)
  }

  /** Commands to send again, oldest first. */
  get unapplied(): OrderCommand[] {
    return [...this.#unapplied.values()].map(({ command }) => command)
  }

  get unsettled(): OrderCommand[] {
    return [...this.#unsettled.values()].map(({ command }) => command)
  }

  get sendToAppliedMs(): Percentiles {
    return percentiles(this.#sendToApplied)
  }

  get sendToSettledMs(): Percentiles {
    return percentiles(this.#sendToSettled)
  }

  #microsecondsSince({ at }: Sent): number {
    return Math.max(1, Math.round((this.#clock.now() - at) * 1000))
  }

  /** Wakes the callers of `until`, so that they check their conditions again. */
  #move(): void {
    for (const moved of this.#waiting.splice(0)) moved()
  }
}

export interface Percentiles {
  readonly p50: number
  readonly p99: number
}

/** Range from one microsecond to one hour, with three digits. */
function microseconds(): Histogram {
  return build({
    lowestDiscernibleValue: 1,
    highestTrackableValue: 3_600_000_000,
    numberOfSignificantValueDigits: 3,
    useWebAssembly: false,
  })
}

function percentiles(histogram: Histogram): Percentiles {
  // Converts microseconds to milliseconds with two decimals.
  const ms = (percentile: number) => Math.round(histogram.getValueAtPercentile(percentile) / 10) / 100
  return { p50: ms(50), p99: ms(99) }
}
