/**
 * Caps the dead letters of events from outside that also have an entry (the fate `both` in fate.ts).
 *
 * A fleet's heartbeats could make such letters without end. So a shard keeps at most `unexpectedLettersMax` for each
 * combination of actor type and event type. A further event stays only in its entry, to which a notice leads
 * (notices.ts). The messages of other actors have no cap.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import { commandAsEvent } from '#actors/contract/command-as-event.ts'
import type { PerdureError } from '#actors/errors/errors.ts'
import { TOO_MANY_UNEXPECTED } from '#actors/errors/notices.ts'
import { typeOf } from '#actors/model/address.ts'
import type { Command } from '#actors/model/command.ts'
import type { Commit } from '#actors/model/commit.ts'
import { causeOf, PROBLEMS_MAX } from '#actors/model/problem.ts'
import { runToCompletion } from '#journal/index.ts'
import type { Extension } from '../commit/extension.ts'
import type { OpenCommit, UnexpectedEvent } from '../commit/open-commit.ts'
import { addDeadLetter } from '../commit/unapplied.ts'
import type { ShardOptions } from '../ports/shard-options.ts'
import { LOGGED_TYPE_CHARS_MAX, UNEXPECTED_EVENT } from './errors.ts'
import type { Notices } from './notices.ts'

/** Letters are counted anew at most this often, since retention may remove actors with every commit. */
const READ_EVERY_MS = 1_000
/** A wildcard lets a machine know any number of event types. Those beyond this number share the room of one. */
const EVENT_TYPES_MAX = PROBLEMS_MAX

/** The numbers of one actor type's letters. */
interface Tally {
  readonly byEvent: Map<string | undefined, number>
  readonly readAt: number
  /** Whether letters may have been removed since the read. */
  mayBeTooHigh: boolean
}

/**
 * Makes a dead letter with the error's name `UnexpectedEvent`.
 * @param seq the entry that has the event, if the letter is subject to the cap
 */
export function addUnexpectedLetter(
  open: OpenCommit,
  command: Command,
  cause: PerdureError,
  seq?: number,
): void {
  const error = { ...toErrorValue(cause), name: UNEXPECTED_EVENT }
  if (seq === undefined) addDeadLetter(open, command, error)
  else open.unexpectedEvents.push({ command, error, seq })
}

export class UnexpectedLetters implements Extension {
  readonly #options: Pick<ShardOptions, 'journal' | 'limits'>
  readonly #notices: Notices
  /** By actor type. */
  readonly #tallies = new Map<string, Tally>()

  constructor(options: Pick<ShardOptions, 'journal' | 'limits'>, notices: Notices) {
    this.#options = options
    this.#notices = notices
  }

  beforeCommit(open: OpenCommit): void {
    for (const event of open.unexpectedEvents) {
      if (this.#takeRoom(event, open.now)) addDeadLetter(open, event.command, event.error)
      else this.#note(event)
    }
  }

  committed({ removals }: Commit, { resolvedLetters }: OpenCommit): void {
    if (resolvedLetters.size > 0 || removals?.roots.length)
      for (const tally of this.#tallies.values()) tally.mayBeTooHigh = true
  }

  rolledBack(): void {
    this.#tallies.clear()
  }

  /** Counts the event's letter, and returns false if there is no room for it. */
  #takeRoom({ command, error }: UnexpectedEvent, now: number): boolean {
    const { type, activity } = causeOf('deadLetter', command.target, commandAsEvent(command).type, error)
    const keyIn = ({ byEvent }: Tally) =>
      byEvent.has(activity) || byEvent.size < EVENT_TYPES_MAX ? activity : undefined
    const countIn = (tally: Tally) => tally.byEvent.get(keyIn(tally)) ?? 0
    const { unexpectedLettersMax: max } = this.#options.limits
    let tally = this.#tallies.get(type) ?? this.#readTally(type, now)
    const mayReadAgain = tally.mayBeTooHigh && now >= tally.readAt + READ_EVERY_MS
    if (mayReadAgain && countIn(tally) >= max) tally = this.#readTally(type, now)
    if (countIn(tally) >= max) return false
    tally.byEvent.set(keyIn(tally), countIn(tally) + 1)
    return true
  }

  #readTally(type: string, now: number): Tally {
    const tally: Tally = { byEvent: new Map(), readAt: now, mayBeTooHigh: false }
    const { problems } = runToCompletion(this.#options.journal.problems(type))
    for (const { kind, name, activity: event, count } of problems)
      if (kind === 'deadLetter' && name === UNEXPECTED_EVENT)
        tally.byEvent.set(event, (tally.byEvent.get(event) ?? 0) + count)
    this.#tallies.set(type, tally)
    return tally
  }

  #note({ command, seq }: UnexpectedEvent): void {
    const { target } = command
    const event = commandAsEvent(command).type.slice(0, LOGGED_TYPE_CHARS_MAX)
    const describe = (count: number, entries: string) =>
      `${count} events '${event}' for actors of type '${typeOf(target)}' had no effect, and have no dead letters, since there are too many with ${UNEXPECTED_EVENT}.\n` +
      `Those for ${target} are unhandled in its history, in ${entries}: send them again if they matter, and then drop this notice`
    this.#notices.note({ name: TOO_MANY_UNEXPECTED, command, seq, details: { event }, describe })
  }
}
