/**
 * Makes the dead letters of events that also have an entry (the fate `both` in fate.ts), and of the mailbox that a
 * workflow leaves at its end (mailbox-letters.ts).
 *
 * A fleet's heartbeats could make such letters without end, so each actor type has at most `unexpectedLettersMax` in a
 * shard. Further events are only counted. The count is stored in one more dead letter, which is replaced as the count
 * grows. So it is listed as a problem, until an operator drops it.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import { commandAsEvent } from '#actors/contract/command-as-event.ts'
import { PerdureError } from '#actors/errors/errors.ts'
import { rootOf } from '#actors/model/address.ts'
import type { Command } from '#actors/model/command.ts'
import type { Commit, DeadLetter } from '#actors/model/commit.ts'
import { causeOf, type ProblemGroup } from '#actors/model/problem.ts'
import { runToCompletion } from '#journal/index.ts'
import type { Extension } from '../commit/extension.ts'
import { deadLetterFailure } from '../commit/failure-report.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import { addDeadLetter } from '../commit/unapplied.ts'
import type { ShardOptions } from '../ports/shard-options.ts'
import { UNEXPECTED_EVENT } from './errors.ts'

/** The stored name of the error of the letter that has the count. */
const TOO_MANY = 'TooManyUnexpectedEvents'
/** The count is stored at most this often. A crash loses what was counted since. */
const STORE_EVERY_MS = 10_000
/** Letters are counted anew at most this often, since retention may remove actors with every commit. */
const READ_EVERY_MS = 1_000

/** The numbers of one actor type's letters. */
interface Tally {
  readonly byEvent: Map<string | undefined, number>
  readonly readAt: number
  /** Whether letters may have been removed since the read. */
  mayBeTooHigh: boolean
}

/** Makes a dead letter with the error's name `UnexpectedEvent`, unless the actor's type has too many of those. */
export function addUnexpectedLetter(open: OpenCommit, command: Command, error: PerdureError): void {
  const value = { ...toErrorValue(error), name: UNEXPECTED_EVENT }
  open.unexpectedEvents.push({ position: open.position, at: open.now, command, error: value })
}

export class UnexpectedLetters implements Extension {
  readonly #options: Pick<ShardOptions, 'journal' | 'limits'>
  readonly #host: { readonly refusal: unknown }
  /** By actor type. */
  readonly #tallies = new Map<string, Tally>()
  /** For each actor type, the events beyond the limit that no letter counts yet. */
  readonly #unstored = new Map<string, { readonly count: number; readonly latest: Command }>()
  #storedAt = 0

  constructor(options: Pick<ShardOptions, 'journal' | 'limits'>, host: { readonly refusal: unknown }) {
    this.#host = host
    this.#options = options
  }

  get commitDueAt(): number {
    return this.#unstored.size === 0 ? Number.POSITIVE_INFINITY : this.#storedAt + STORE_EVERY_MS
  }

  /** A shard that is stopping ignores `commitDueAt`, so the count is then stored at once. */
  get wantsCommit(): boolean {
    return this.#unstored.size > 0 && this.#host.refusal !== undefined
  }

  beforeCommit(open: OpenCommit): void {
    for (const letter of open.unexpectedEvents) this.#add(letter, open)
    if (open.now < this.commitDueAt && !this.wantsCommit) return
    for (const [type, { count, latest }] of this.#unstored) this.#storeCount(type, count, latest, open)
    this.#unstored.clear()
    this.#storedAt = open.now
  }

  committed({ removals }: Commit, { resolvedLetters }: OpenCommit): void {
    if (resolvedLetters.size > 0 || removals?.roots.length)
      for (const tally of this.#tallies.values()) tally.mayBeTooHigh = true
    // The event of an erased actor must not be stored again.
    for (const [type, { latest }] of this.#unstored)
      if (removals?.roots.includes(rootOf(latest.target))) this.#unstored.delete(type)
  }

  rolledBack(): void {
    this.#tallies.clear()
  }

  #add(letter: DeadLetter, open: OpenCommit): void {
    const { command, error } = letter
    const { type, activity: event } = causeOf(
      'deadLetter',
      command.target,
      commandAsEvent(command).type,
      error,
    )
    let tally = this.#tallies.get(type) ?? this.#readTally(type, open.now)
    const mayReadAgain = tally.mayBeTooHigh && open.now >= tally.readAt + READ_EVERY_MS
    if (mayReadAgain && !this.#hasRoom(tally, event)) tally = this.#readTally(type, open.now)
    if (this.#hasRoom(tally, event)) {
      tally.byEvent.set(event, (tally.byEvent.get(event) ?? 0) + 1)
      open.deadLetters.push(letter)
      open.failures.push(deadLetterFailure(command, error))
    } else this.#unstored.set(type, { count: (this.#unstored.get(type)?.count ?? 0) + 1, latest: command })
  }

  /** One type of event gets half of the room that the others leave, so that heartbeats cannot crowd out a payment. */
  #hasRoom({ byEvent }: Tally, event: string | undefined): boolean {
    const total = [...byEvent.values()].reduce((sum, count) => sum + count, 0)
    return total + (byEvent.get(event) ?? 0) < this.#options.limits.unexpectedLettersMax
  }

  #readTally(type: string, now: number): Tally {
    const tally: Tally = { byEvent: new Map(), readAt: now, mayBeTooHigh: false }
    for (const { activity: event, count } of this.#problems(type, UNEXPECTED_EVENT))
      tally.byEvent.set(event, (tally.byEvent.get(event) ?? 0) + count)
    this.#tallies.set(type, tally)
    return tally
  }

  #storeCount(type: string, added: number, latest: Command, open: OpenCommit): void {
    let count = added
    for (const { example } of this.#problems(type, TOO_MANY)) {
      const id = example.letter
      if (open.resolvedLetters.has(id)) continue
      count += Number(Object(this.#options.journal.deadLetter(id)?.error.details).count)
      open.resolvedLetters.set(id, { id, how: 'dropped' })
    }
    const message =
      `${count} further events for '${type}' had no effect, and were only counted, since there ` +
      `are too many dead letters with ${UNEXPECTED_EVENT}. Retry or drop those. This letter has the latest event`
    const error = new PerdureError('NotHandled', message, { actorId: latest.target, details: { count } })
    error.name = TOO_MANY
    addDeadLetter(open, latest, toErrorValue(error))
  }

  #problems(type: string, errorName: string): ProblemGroup[] {
    const { problems } = runToCompletion(this.#options.journal.problems(type))
    return problems.filter(({ kind, name }) => kind === 'deadLetter' && name === errorName)
  }
}
