/**
 * Lets an event that was stored in time beat its deadline after downtime. After a start, a resume or a move, timers
 * wait until the shard has stepped its stored input: its streams in a cluster, the sources, the outbox, the queued
 * events for which their actors have room, and the messages that all of those cause. In normal running this module does
 * nothing, unless a source or the outbox reports that it has stopped.
 *
 * Suppose an order must be paid by 12:00, and the shard was down from 11:50 to 12:10:
 * 1. `resumed` begins a `Round`, which is one period of catching up. The loop now takes due timers from `punctual`,
 *    which has only the timers that need not wait, instead of from the journal's index of all timers. So the order's
 *    deadline does not fire.
 * 2. A source delivers the payment. The stepper asks `storedTime` when the payment was stored, and first fires the
 *    timers of the order and its descendants that were due by then (stored-input/stored-time.ts,
 *    stored-input/tree-timers.ts). So a payment of 11:55 finds the order waiting, and a payment of 12:05 finds it
 *    expired. The messages that the payment's step sends inherit the payment's stored time.
 * 3. Each source and the outbox calls `report` once all that it had at 12:10 is committed. When the streams and the
 *    queued events are read too, `beforeCommit` waits for the pending messages, and then marks the commit that ends the
 *    round. `#check` ends the round after `catchUpMsMax` at the latest, unless a source has stalled at a bug.
 * 4. The loop reads the journal's index again, and fires the deadlines of the unpaid orders, a page at a time.
 *    Meanwhile `#isFiring` keeps the rule of step 2 in force. Without it, a payment of 12:11 could be applied before a
 *    deadline that is on a later page.
 *
 * Invariant: a command that came after a timer was due is never applied before that timer. So the wait lets in nothing
 * that was too late.
 */

import type { CatchUpView } from '#actors/contract/system.ts'
import { type Address, isBuiltIn } from '#actors/model/address.ts'
import type { Command } from '#actors/model/command.ts'
import type { Commit } from '#actors/model/commit.ts'
import type { Timer } from '#actors/model/record.ts'
import { type Delivery, type InputState, NORMAL_LAG_MS } from '#actors/ports/inbox.ts'
import type { Extension, Host } from '../commit/extension.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import { PunctualTimers } from '../inbox/punctual-timers.ts'
import type { ShardOptions } from '../ports/shard-options.ts'
import type { Applied } from '../step/step-result.ts'
import { storedTimeOf } from './stored-time.ts'
import { mayHaveTimerBelow } from './tree-timers.ts'

const CHECK_MS = 1_000
const WARN_MS = 10_000
/** Actors may message each other endlessly, so timers wait only for this many steps per message that was pending. */
const STEPS_PER_PENDING = 16

interface CatchUpHost extends Host {
  readonly isOver: boolean
  readonly overflow: { readonly isBehind: boolean }
}

/** One wait for stored input. */
interface Round {
  /** When the round began, by `clock.now()`. The round waits for the input that was stored before this time. */
  readonly since: number
  readonly punctual: PunctualTimers
  /** The sources and the outbox that have not caught up. */
  readonly behind: Map<string, InputState>
  /** When the round is given up, and when it logs a warning. Both are by `clock.elapsed()`. */
  endsAt: number
  warnsAt: number
  /**
   * Once the inputs are read, these count the commands stepped and the most messages that were pending. Together they
   * bound the wait for pending messages (`STEPS_PER_PENDING`).
   */
  steps: number
  pendingMax: number
  /** The commit that has stepped the last stored input. */
  last?: OpenCommit | undefined
}

export class CatchUp implements Extension {
  readonly #options: ShardOptions
  readonly #host: CatchUpHost
  readonly #inputs: Set<string>
  /** The inputs for which a round has run out of time. Until their outage ends, it begins no other round. */
  readonly #givenUp = new Set<string>()
  #round: Round | undefined
  #endedAt = Number.NEGATIVE_INFINITY
  /**
   * Whether timers that have waited may be left. They fire a page at a time, and late commands must not pass the rest.
   */
  #isFiring = false
  #cancelCheck: (() => void) | undefined

  constructor(options: ShardOptions, host: CatchUpHost) {
    this.#options = options
    this.#host = host
    this.#inputs = new Set(options.inputs)
  }

  /** Whether a shard that starts with these pending commands can ever have stored input. */
  isNeeded(pending: readonly Command[]): boolean {
    return (
      this.#inputs.size > 0 ||
      this.#options.inbox.isBehind !== undefined ||
      pending.length > 0 ||
      this.#host.overflow.isBehind
    )
  }

  /** Set while the shard catches up. They take the place of the journal's due timers. */
  get punctual(): PunctualTimers | undefined {
    return this.#round?.punctual
  }

  /** Whether the shard catches up, or still fires the timers that have waited. */
  get hasDelays(): boolean {
    return this.#round !== undefined || this.#isFiring
  }

  view(): CatchUpView | undefined {
    const round = this.#round
    if (round === undefined || this.#host.isPaused) return undefined
    const { clock } = this.#options
    const inputs = [...round.behind.keys(), ...(this.#areStreamsBehind(round.since) ? ['cluster'] : [])]
    const until = Math.round(clock.now() + round.endsAt - clock.elapsed())
    return { since: round.since, inputs, ...(!isStalled(round) && { until }) }
  }

  /** Whether the timer is due and waits, or has waited and is about to fire. */
  delays(address: Address, timer: Timer): boolean {
    const round = this.#round
    if (round === undefined) return this.#isFiring && timer.dueAt <= this.#endedAt && !isBuiltIn(address)
    return timer.dueAt <= this.#options.clock.now() && !round.punctual.has(address, timer)
  }

  /**
   * The latest waiting deadline that the delivery may fire. What other inputs stored before that time should be stepped
   * first.
   */
  deadlineFiredBy(delivery: Delivery): number | undefined {
    if (!this.hasDelays || this.#host.isOver) return undefined
    const { clock, journal } = this.#options
    const { target, storedAt = delivery.storedAt ?? clock.now() } = delivery.command
    const record = this.#host.read(target)?.record
    if (record === undefined) return undefined
    let latest: number | undefined
    // Descendants may be many, so they are not read: any timer that was overdue when the wait began may be theirs.
    const until = Math.min(storedAt, this.#round?.since ?? this.#endedAt)
    if (record.children.length > 0 && (journal.nextDueAt('timer') ?? Number.POSITIVE_INFINITY) <= until)
      latest = until
    for (const timer of record.timers)
      if (timer.dueAt <= storedAt && this.delays(target, timer)) latest = Math.max(latest ?? 0, timer.dueAt)
    return latest
  }

  /** Since when the shard waits for that input, if it does. */
  waitsFor(input: string): number | undefined {
    return this.#round?.behind.has(input) ? this.#round.since : undefined
  }

  /**
   * Notes how far a source or the outbox has read:
   * - `behind`: it has unread input. That matters only to a round that already waits for this input.
   * - `interrupted`: it has an outage. Timers wait even in normal running, for at most `catchUpMsMax`.
   * - `stalled`: it has stopped at a bug. Timers wait even in normal running, without a limit.
   * - `read`: it has caught up.
   * @param upTo with `read`: everything that was stored before this time has been committed
   */
  report(input: string, state: InputState, upTo: number): void {
    if (state !== 'interrupted') this.#givenUp.delete(input)
    const hasTimeLeft = this.#options.limits.catchUpMsMax > 0 && !this.#givenUp.has(input)
    const delaysTimers = state === 'stalled' || (state === 'interrupted' && hasTimeLeft)
    if (delaysTimers && this.#round === undefined) this.#begin([input])
    const round = this.#round
    if (round === undefined || !(delaysTimers || round.behind.has(input))) return
    // The time of a stall does not count. So if the round was stalled up to this report, its time limit begins anew.
    if (isStalled(round)) round.endsAt = this.#options.clock.elapsed() + this.#options.limits.catchUpMsMax
    round.last = undefined
    if (state !== 'read') round.behind.set(input, state)
    else if (upTo >= round.since && round.behind.delete(input)) this.#host.wake()
  }

  /** For an input that has ended for good. */
  remove(input: string): void {
    this.#inputs.delete(input)
    this.report(input, 'read', Number.POSITIVE_INFINITY)
  }

  /** Also called when the shard starts. */
  resumed(): void {
    const { clock, limits } = this.#options
    const inputs = [...this.#inputs]
    this.stop()
    const hasInput =
      inputs.length > 0 ||
      this.#areStreamsBehind(clock.now()) ||
      this.#host.waiting.pending.length > 0 ||
      this.#host.overflow.isBehind
    if (hasInput && limits.catchUpMsMax > 0) this.#begin(inputs)
  }

  #begin(inputs: readonly string[]): void {
    const { clock, limits, journal, features, time } = this.#options
    if (this.#host.isPaused || this.#host.isOver || time === 'event') return
    this.#round = {
      since: clock.now(),
      punctual: new PunctualTimers(journal, features.builtInTypes),
      behind: new Map(inputs.map(input => [input, 'behind'])),
      endsAt: clock.elapsed() + limits.catchUpMsMax,
      warnsAt: clock.elapsed() + WARN_MS,
      steps: 0,
      pendingMax: 0,
    }
    this.#checkLater(this.#round)
    for (const listener of this.#options.catchUpListeners?.all() ?? []) listener()
  }

  #checkLater(round: Round): void {
    const { clock } = this.#options
    const leftMs = isStalled(round) ? CHECK_MS : Math.ceil(round.endsAt - clock.elapsed())
    this.#cancelCheck = clock.after(Math.min(CHECK_MS, leftMs), () => this.#check(round))
    this.#host.wake()
  }

  #check(round: Round): void {
    const { clock, logger } = this.#options
    const inputs = this.view()?.inputs
    if (inputs === undefined) return this.stop()
    if (clock.elapsed() >= round.endsAt && !isStalled(round)) {
      const message = "stored input was not read within 'catchUpMsMax', so overdue timers now fire before it"
      logger.error({ inputs }, message)
      for (const input of round.behind.keys()) this.#givenUp.add(input)
      this.stop()
      return this.#host.wake()
    }
    if (clock.elapsed() >= round.warnsAt) {
      round.warnsAt = Number.POSITIVE_INFINITY
      logger.warn({ inputs }, 'timers wait until stored input has been read')
    }
    this.#checkLater(round)
  }

  /** Whether the shard's streams in a cluster may still have commands from before the round, or lag more than usual. */
  #areStreamsBehind(since: number): boolean {
    const { inbox, clock } = this.#options
    return inbox.isBehind?.(Math.max(since, clock.now() - NORMAL_LAG_MS)) === true
  }

  get canAdvance(): boolean {
    return this.#round?.punctual.isScanning === true
  }

  advance(): void {
    this.#round?.punctual.scan()
  }

  storedTime(command: Command, delivery: Delivery | undefined, open: OpenCommit): number | undefined {
    if (this.#host.isPaused) return this.#storedTimeInPause(command, delivery, open)
    const mayBeOverdue =
      this.#round !== undefined || (this.#isFiring && this.#hasDelayed(command.target, open))
    return mayBeOverdue ? storedTimeOf(command, delivery, open) : undefined
  }

  /**
   * Returns the stored time of a command that is stepped during a pause. A stored time has two effects on a step:
   * - A wait whose date has passed, such as a workflow's `receive`, stays open for stored events. That is wanted, since
   *   stored input is left unread during a pause.
   * - The timers that were due by that time fire first. That must not happen during a pause.
   * So this returns undefined if such a timer is due (`isLate`). It also does so if the actor is not running, since the
   * command may then release held commands, which would fire timers too.
   */
  #storedTimeInPause(command: Command, delivery: Delivery | undefined, open: OpenCommit): number | undefined {
    const { limits, time } = this.#options
    // A shard that can have no stored input has nothing to wait for. Its pending commands do not count here.
    if (!this.isNeeded([]) || limits.catchUpMsMax === 0 || time === 'event') return undefined
    const storedAt = storedTimeOf(command, delivery, open)
    const record = open.tryActor(command.target)?.record
    if (record === undefined) return storedAt
    const isRunning = record.status === 'active' && record.quarantine === undefined
    const isLate =
      record.timers.some(({ dueAt }) => dueAt <= storedAt) ||
      mayHaveTimerBelow(command.target, storedAt, open)
    return isRunning && !isLate ? storedAt : undefined
  }

  #hasDelayed(address: Address, open: OpenCommit): boolean {
    const hasOwn = open.tryActor(address)?.record.timers.some(timer => this.delays(address, timer))
    return hasOwn || mayHaveTimerBelow(address, this.#endedAt, open)
  }

  stepped({ instance, entry: { address, command } }: Applied, open: OpenCommit): void {
    const punctual = this.#round?.punctual
    if (command.kind === 'start') punctual?.noteStart(address, open.storedAt)
    punctual?.stepped(open.tryActor(address)?.record, instance)
  }

  /** Once the inputs are read, the wait ends with a commit. That may be empty, and is then not written. */
  get wantsCommit(): boolean {
    const round = this.#round
    if (round === undefined || round.last !== undefined) return false
    return round.behind.size === 0 && !this.#host.overflow.isBehind && !this.#areStreamsBehind(round.since)
  }

  beforeCommit(open: OpenCommit): void {
    const round = this.#round
    if (round === undefined || !this.wantsCommit) return
    const { pending } = open
    // `pendingMax` is still 0 at the first commit since the inputs were read. That commit may have stepped the inputs
    // themselves, so its size is not counted.
    if (round.pendingMax > 0) round.steps += open.size
    round.pendingMax = Math.max(round.pendingMax, pending.size)
    if (pending.size === 0 || round.steps > STEPS_PER_PENDING * round.pendingMax) round.last = open
  }

  committed(_: Commit, open: OpenCommit): void {
    const round = this.#round
    if (round?.last === open) this.stop()
    else if (round !== undefined)
      for (const { record } of open.instances.values()) round.punctual.committed(record)
    else if (this.#isFiring) {
      const { journal, limits } = this.#options
      // The timers that have waited have all fired when none in the index is due by `#endedAt`. But the timer of an
      // actor that cannot be loaded stays due, so `#isFiring` also has a time limit.
      const isRecent = open.now < this.#endedAt + limits.catchUpMsMax
      this.#isFiring = isRecent && (journal.nextDueAt('timer') ?? Number.POSITIVE_INFINITY) <= this.#endedAt
    }
  }

  rolledBack(): void {
    if (this.#round !== undefined) this.#round.last = undefined
  }

  /** Ends the round, after which the timers that have waited fire. It is also called when the shard stops. */
  stop(): void {
    if (this.#round === undefined) return
    this.#cancelCheck?.()
    this.#round = undefined
    this.#isFiring = true
    this.#endedAt = this.#options.clock.now()
  }
}

function isStalled({ behind }: Round): boolean {
  return [...behind.values()].includes('stalled')
}
