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
import type { ProblemMember } from '#actors/contract/problems.js'
import type { ListedView } from '#actors/contract/views.js'
import { PerdureError } from '#actors/errors/errors.js'
import { seenOf } from '#actors/model/seen.js'
import { nonEmpty } from './arguments.js'

const HASH_CHARS = 10

/** Something that was shown, with the time since which it has been in the set, and what must stay the same. */
interface Shown<Item> {
  readonly item: Item
  readonly since: number
  readonly state: unknown
}

export function seenOption(shownBy: string): Option {
  return new Option('--seen <token>', `only what '${shownBy}' has shown with this token`).argParser(nonEmpty)
}

export class SeenSet<Item> {
  readonly #shown: readonly Shown<Item>[]

  constructor(shown: readonly Shown<Item>[]) {
    this.#shown = shown
  }

  get token(): string {
    const newest = this.#shown.reduce((most, { since }) => Math.max(most, Math.ceil(since)), 0)
    const digest = hash('sha256', JSON.stringify(this.#shown.map(({ state }) => state)), 'hex')
    return `${newest.toString(36)}-${digest.slice(0, HASH_CHARS)}`
  }

  /** Returns the items that were shown with the token. @throws PerdureError if any of them has changed or is gone */
  shownWith(token: string): Item[] {
    const newest = Number.parseInt(token, 36)
    const earlier = this.#shown.filter(({ since }) => since <= newest)
    if (new SeenSet(earlier).token === token) return earlier.map(({ item }) => item)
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
      // A further failed attempt is no change. It moves `at`, and the number with which a call's `seen` begins.
      const since = calls.reduce((most, call) => Math.max(most, call.since ?? 0), 0)
      return {
        item,
        since,
        state: [address, calls.map(call => ({ ...call, seen: call.seen?.replace(/^\d+/, '') }))],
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
