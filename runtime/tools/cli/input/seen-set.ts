/**
 * The flag `--seen`, by which a command acts only on what an earlier command has shown.
 *
 * Suppose `perdure problems show` lists 40 paused calls, and ten more pause while the operator checks those:
 * 1. It prints a token, which has the time of the newest of the 40, and a hash of their names and states.
 * 2. `perdure problems settle --seen TOKEN` reads the problem again, and leaves out the ten, which are newer.
 * 3. It settles the rest if they have the same hash. Otherwise one of them has changed, and it settles none.
 */
import { hash } from 'node:crypto'
import { Option } from 'commander'
import type { ProblemMember } from '#actors/contract/problems.ts'
import type { DeadLetterView, ListedView } from '#actors/contract/views.ts'
import { PerdureError } from '#actors/errors/errors.ts'
import { seenOf } from '#actors/model/seen.ts'
import { nonEmpty } from './arguments.ts'

const HASH_CHARS = 10

/** Something that was shown, with the time since which it has been in the set, and what must stay the same. */
interface Shown<Item> {
  readonly item: Item
  readonly since: number
  readonly state: unknown
  /** The attempts of its retrying calls. Only a new key needs them to stay the same. */
  readonly attempts?: readonly unknown[]
}

export function seenOption(shownBy: string): Option {
  return new Option('--seen <token>', `only what '${shownBy}' has shown with this token`).argParser(nonEmpty)
}

export function seenHint(token: string): string {
  return `to act on these and no others, add --seen ${token}`
}

function digestOf(values: readonly unknown[]): string {
  return hash('sha256', JSON.stringify(values), 'hex').slice(0, HASH_CHARS)
}

export class SeenSet<Item> {
  readonly #shown: readonly Shown<Item>[]

  constructor(shown: readonly Shown<Item>[]) {
    this.#shown = shown
  }

  get token(): string {
    const newest = this.#shown.reduce((most, { since }) => Math.max(most, Math.ceil(since)), 0)
    const token = `${newest.toString(36)}-${digestOf(this.#shown.map(({ state }) => state))}`
    const attempts = this.#shown.flatMap(({ attempts }) => attempts ?? [])
    return attempts.length === 0 ? token : `${token}-${digestOf(attempts)}`
  }

  /**
   * Returns the items that were shown with the token. @throws PerdureError if any of them has changed or is gone
   * @param countsAttempts whether a further failed attempt is a change. Only the token's third part shows one.
   */
  shownWith(token: string, countsAttempts = false): Item[] {
    const compared = (text: string) => (countsAttempts ? text : text.split('-', 2).join('-'))
    const newest = Number.parseInt(token, 36)
    const earlier = this.#shown.filter(({ since }) => since <= newest)
    if (compared(new SeenSet(earlier).token) === compared(token)) return earlier.map(({ item }) => item)
    throw new PerdureError(
      'NotHandled',
      'some of what you have seen has changed since, so nothing was done: look at it again, and use the new token',
    )
  }
}

/** @param problem the id of the members' problem, or the address of a consumer group */
export function seenMembers(problem: string, members: readonly ProblemMember[]): SeenSet<ProblemMember> {
  const isRetrying = problem.startsWith('retrying-')
  return new SeenSet(
    members.map(item => {
      const { address, at, letter, calls = [] } = item
      if (!isRetrying) return { item, since: at, state: [address, at, letter, calls] }
      // A further failed attempt leaves the state as it is. It moves `at`, and the number with which a call's `seen`
      // begins.
      const since = calls.reduce((most, call) => Math.max(most, call.since ?? 0), 0)
      return {
        item,
        since,
        state: [address, calls.map(call => ({ ...call, seen: call.seen?.replace(/^\d+/, '') }))],
        attempts: calls.map(({ seen }) => seen),
      }
    }),
  )
}

export function seenActors(actors: readonly ListedView[]) {
  return new SeenSet(
    actors.map(actor => {
      const { id: address, seq, at, retrying, enteredAt = at } = actor
      const item = { address, seen: seenOf(actor) }
      // An actor that is retrying gets an entry with each attempt, so only its state is compared.
      return retrying
        ? { item, since: enteredAt, state: [address, enteredAt] }
        : { item, since: at, state: [address, at, seq] }
    }),
  )
}

/** A dead letter never changes: one that fails again gets a new id. */
export function seenLetters<Letter extends Pick<DeadLetterView, 'id' | 'at'>>(
  letters: readonly Letter[],
): SeenSet<Letter> {
  return new SeenSet(letters.map(item => ({ item, since: item.at, state: item.id })))
}
