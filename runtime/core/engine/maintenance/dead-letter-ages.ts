/**
 * Computes when dead letters expire. A letter that predates the journal's limits ages from their
 * introduction, so that an upgrade deletes nothing at once. The journal also notes the age limit of its last
 * runtime, for a `doctor` that has only the files.
 */

import { limits } from '#actors/limits/limits.ts'
import type { Command } from '#actors/model/command.ts'
import type { Journal, StoredDeadLetter } from '#actors/ports/journal.ts'
import { readSetting, type Setting, storeSetting } from '../../util/stored-setting.ts'
import { awaits } from '../step/apply-result.ts'

/** The scope of this module's values in the journal's metadata. */
const METADATA_SCOPE = '$deadLetters'
const AGE_MS: Setting = { scope: METADATA_SCOPE, prefix: 'age ', initial: String(limits.deadLetterAgeMsMax) }
const WARNING_MS = 7 * 86_400_000
/** How many letters `expiresSoonAt` reads at most, while it skips awaited ones. */
const SEARCHED_MAX = 100
/**
 * In event time, the age limit is divided into this many periods. The letters of a period expire together.
 */
const PERIODS = 100

interface Period {
  /** The position of its first letter. */
  readonly from: number
  readonly began: number
  ended: number
}

export class DeadLetterAges {
  readonly #journal: Journal
  readonly #ageMs: number
  /** When the journal was first opened with limits. */
  readonly #since: { readonly position: number; readonly at: number }
  /**
   * When letters were made by the real clock, oldest first. Only event time needs this, where a letter's `at` may be
   * years ago.
   */
  readonly #periods: Period[] | undefined

  /**
   * @param runtime the settings of the runtime that writes the journal; omitted if the journal is only read
   */
  constructor(
    journal: Journal,
    now: number,
    runtime?: { readonly ageMs: number; readonly isEventTime: boolean },
  ) {
    // The first runtime that has limits notes the position and time of its start. A reader writes nothing, and assumes
    // the present if there is none.
    const first = JSON.stringify({ position: journal.position, at: now })
    const since = runtime
      ? journal.putMetadataOnce(METADATA_SCOPE, 'limited since', first)
      : journal.getMetadata(METADATA_SCOPE, 'limited since')
    this.#journal = journal
    this.#since = JSON.parse(since ?? first)
    this.#ageMs = runtime?.ageMs ?? Number(readSetting(journal, AGE_MS))
    if (runtime) storeSetting(journal, AGE_MS, String(runtime.ageMs))
    // The first period begins before any position, so the letters that exist already age from this start.
    this.#periods = runtime?.isEventTime ? [{ from: -1, began: now, ended: now }] : undefined
  }

  /** Notes the real time of new letters, for event time. None of them has a position before `from`. */
  made(from: number, now: number): void {
    const periods = this.#periods
    if (periods === undefined) return
    const last = periods.at(-1)!
    if (now - last.began <= this.#ageMs / PERIODS) last.ended = now
    else periods.push({ from, began: now, ended: now })
    // Once two periods have expired, the older one is not needed: `expiresAt` gives its letters the first one left.
    while (periods.length > 1 && periods[1]!.ended + this.#ageMs <= now) periods.shift()
  }

  /** Whether the letter was made before the journal was first opened with limits. */
  isFromBeforeLimits({ position, at }: StoredDeadLetter): boolean {
    return position <= this.#since.position && at < this.#since.at
  }

  expiresAt({ position, at }: StoredDeadLetter): number {
    const period = this.#periods?.findLast(({ from }) => from <= position) ?? this.#periods?.[0]
    return (period?.ended ?? Math.max(at, this.#since.at)) + this.#ageMs
  }

  /**
   * Whether the command is a timer or result that its actor still waits for. Without its letter the actor
   * could never continue.
   */
  isAwaited(command: Command): boolean {
    if (command.kind !== 'timer' && command.kind !== 'result') return false
    const stored = this.#journal.read(command.target)
    if (stored === undefined) return false
    if (command.kind === 'result') return awaits(stored, command)
    return stored.record.timers.some(timer => timer.number === command.timer)
  }

  /**
   * When the next letter after `after` will expire, if that is within a week. It skips the letters that an actor
   * awaits, since those do not expire.
   */
  expiresSoonAt(now: number, after?: string): number | undefined {
    for (let read = 0, last = after; read < SEARCHED_MAX; read++) {
      const [letter] = this.#journal.deadLetters(last, 1)
      if (letter === undefined) break
      last = letter.id
      const expiresAt = this.expiresAt(letter)
      if (expiresAt > now + WARNING_MS) break
      if (!this.isAwaited(letter.command)) return Math.max(now, expiresAt)
    }
    return undefined
  }
}

/** `expiresSoonAt` for a journal that is only read. */
export function lettersExpireAt(journal: Journal, now: number): number | undefined {
  return new DeadLetterAges(journal, now).expiresSoonAt(now)
}
