/**
 * Keeps the dead letters of a shard within their limits of number, bytes and age, and logs how many were made and
 * dropped.
 *
 * The oldest are dropped first, by the same operation as `perdure dead drop`, so every copy of the journal follows. Two
 * kinds of letters do not count towards number and bytes:
 * - A timer or result that its actor still waits for. Without the letter the actor could never continue, so it is not
 *   dropped.
 * - Letters from before the journal had these limits. Their age counts from then, so that an upgrade deletes nothing at
 *   once.
 */
import { encodedLength, toErrorValue } from '../../../actors/codec/codec.js'
import type { Command } from '../../../actors/model/command.js'
import type { Commit } from '../../../actors/model/commit.js'
import type { StoredDeadLetter } from '../../../actors/ports/journal.js'
import type { ShardHostOptions } from '../shared/shard-host-options.js'
import { awaits } from '../step/apply-result.js'

type LimiterDeps = Pick<ShardHostOptions, 'journal' | 'clock' | 'limits' | 'logger' | 'time'>

interface Tracked {
  readonly cause: string
  readonly bytes: number
  readonly expiresAt: number
}

/** Stored letters read in one turn. Each may have the size of a payload. */
const READ_LETTERS = 32
/** Letters are counted for this long before they are logged together. */
const LOG_EVERY_MS = 10_000
/** Shortest interval between two checks whether an actor still waits for a letter. */
const RECHECK_MS_MIN = 60_000

export class DeadLetterLimiter {
  readonly #deps: LimiterDeps
  readonly #submit: (command: Command) => void
  /** Whether a letter is a command that waits for its actor's code, which has limits of its own. */
  readonly #isHeld: (id: string) => boolean
  /** When the journal was first opened with these limits. */
  readonly #since: { readonly position: number; readonly at: number }
  /** By id, oldest first. */
  readonly #counted = new Map<string, Tracked>()
  readonly #exempt = new Map<string, Tracked>()
  #bytes = 0
  #lastRead: string | undefined
  /** Letters committed since the last read. */
  #unread = 0
  /** Counts by cause since the last log line. */
  readonly #created = new Map<string, number>()
  readonly #dropped = new Map<string, number>()
  #nextLogAt = Number.POSITIVE_INFINITY
  #cancelTimer: (() => void) | undefined
  #state: 'waiting' | 'scheduled' | 'stopped' = 'waiting'

  constructor(deps: LimiterDeps, submit: (command: Command) => void, isHeld: (id: string) => boolean) {
    const { journal, clock } = deps
    this.#deps = deps
    this.#submit = submit
    this.#isHeld = isHeld
    const now = JSON.stringify({ position: journal.position, at: clock.now() })
    this.#since = JSON.parse(journal.fingerprint('$deadLetters', 'limited since', now))
    if (journal.countDeadLetters() > 0) this.#schedule()
  }

  committed({ deadLetters, settledLetters }: Commit): void {
    if (deadLetters.length === 0 && settledLetters.length === 0) return
    for (const { id } of settledLetters) this.#untrack(id)
    for (const { error, heldFor } of deadLetters)
      if (heldFor === undefined) this.#count(this.#created, error.name)
    this.#unread += deadLetters.length
    this.#schedule()
  }

  stop(): void {
    this.#state = 'stopped'
    this.#cancelTimer?.()
    this.#log()
  }

  #schedule(): void {
    if (this.#state !== 'waiting') return
    this.#state = 'scheduled'
    this.#cancelTimer?.()
    this.#deps.clock.soon(() => {
      if (this.#state === 'stopped') return
      this.#state = 'waiting'
      try {
        this.#enforce()
      } catch (error) {
        this.#deps.logger.error({ error: toErrorValue(error) }, 'dead letters could not be read')
      }
    })
  }

  #enforce(): void {
    const { journal, clock, limits } = this.#deps
    const now = clock.now()
    if (now >= this.#nextLogAt) this.#log()
    const wanted = READ_LETTERS + this.#unread
    const page = journal.deadLetters(this.#lastRead, wanted)
    this.#unread = 0
    for (const letter of page) this.#track(letter, now)
    const nextAt = Math.min(
      this.#dropOldest(this.#counted, wanted, ({ expiresAt }) => {
        if (this.#counted.size > limits.deadLettersMax) return 'deadLettersMax'
        if (this.#bytes > limits.deadLetterBytesMax) return 'deadLetterBytesMax'
        return expiresAt <= now ? 'deadLetterAgeMsMax' : undefined
      }),
      this.#dropOldest(this.#exempt, wanted, ({ expiresAt }) =>
        expiresAt <= now ? 'deadLetterAgeMsMax' : undefined,
      ),
      this.#nextLogAt,
    )
    if (page.length === wanted || nextAt <= now) this.#schedule()
    else if (Number.isFinite(nextAt))
      this.#cancelTimer = (clock.inBackground ?? clock.after).call(clock, nextAt - now, () =>
        this.#schedule(),
      )
  }

  #track(letter: StoredDeadLetter, now: number): void {
    const { id, position, at, error } = letter
    this.#lastRead = id
    if (this.#isHeld(id)) return
    const isOlder = position <= this.#since.position && at < this.#since.at
    // In event time `at` is the time of the event, which may be years ago.
    const createdAt = this.#deps.time === 'event' ? now : Math.max(at, this.#since.at)
    const bytes = isOlder ? 0 : encodedLength(letter)
    const expiresAt = createdAt + this.#deps.limits.deadLetterAgeMsMax
    const letters = isOlder ? this.#exempt : this.#counted
    letters.set(id, { cause: error.name, bytes, expiresAt })
    this.#bytes += bytes
  }

  #untrack(id: string): void {
    this.#bytes -= this.#counted.get(id)?.bytes ?? 0
    this.#counted.delete(id)
    this.#exempt.delete(id)
  }

  /** Drops up to `max` letters for which a limit is exceeded. Returns when to check again. */
  #dropOldest(
    letters: ReadonlyMap<string, Tracked>,
    max: number,
    exceeded: (oldest: Tracked) => string | undefined,
  ): number {
    let left = max
    for (const [id, letter] of letters) {
      const limit = exceeded(letter)
      if (limit === undefined) return letter.expiresAt
      if (left-- === 0) return Number.NEGATIVE_INFINITY
      this.#drop(id, letter, limit)
    }
    return Number.POSITIVE_INFINITY
  }

  #drop(id: string, letter: Tracked, limit: string): void {
    const { journal, clock, limits } = this.#deps
    this.#untrack(id)
    const command = journal.deadLetter(id)?.command
    // It was deleted with its actor.
    if (command === undefined) return
    if (this.#isAwaited(command)) {
      const expiresAt = clock.now() + Math.max(limits.deadLetterAgeMsMax, RECHECK_MS_MIN)
      this.#exempt.set(id, { ...letter, expiresAt })
      return
    }
    this.#count(this.#dropped, letter.cause)
    const order = { type: 'drop', letter: id, reason: `over the limit ${limit}` } as const
    this.#submit({ kind: 'operator', commandId: `${id}.drop`, target: command.target, order })
  }

  #isAwaited(command: Command): boolean {
    if (command.kind !== 'timer' && command.kind !== 'result') return false
    const stored = this.#deps.journal.read(command.target)
    if (stored === undefined) return false
    if (command.kind === 'result') return awaits(stored, command)
    return stored.record.timers.some(one => one.number === command.timer)
  }

  #count(counts: Map<string, number>, cause: string): void {
    counts.set(cause, (counts.get(cause) ?? 0) + 1)
    this.#nextLogAt = Math.min(this.#nextLogAt, this.#deps.clock.now() + LOG_EVERY_MS)
  }

  #log(): void {
    const { logger } = this.#deps
    this.#nextLogAt = Number.POSITIVE_INFINITY
    for (const [counts, message] of [
      [this.#created, "commands became dead letters: see 'perdure dead list'"],
      [
        this.#dropped,
        'the oldest dead letters were dropped: they exceed deadLettersMax, deadLetterBytesMax or deadLetterAgeMsMax',
      ],
    ] as const) {
      if (counts.size > 0) logger.warn({ causes: Object.fromEntries(counts) }, message)
      counts.clear()
    }
  }
}
