/**
 * Keeps a trouble listed that may come too often for a dead letter each time. Such a trouble gets **notices**
 * (actors/errors/notices.ts), which together are one problem.
 *
 * Each actor has at most one notice for a trouble, which names the actor's entries. So an erasure removes all that is
 * said of its actor. Only the newest actors keep their notices, and each new notice has the count for all actors.
 */

import { commandAsEvent } from '#actors/contract/command-as-event.ts'
import type { ErrorValue } from '#actors/errors/errors.ts'
import { type Address, rootOf } from '#actors/model/address.ts'
import type { Command } from '#actors/model/command.ts'
import type { Commit } from '#actors/model/commit.ts'
import { causeOf, familyOf } from '#actors/model/problem.ts'
import type { StoredDeadLetter } from '#actors/ports/journal.ts'
import { runToCompletion } from '#journal/index.ts'
import type { Extension } from '../commit/extension.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import type { ShardOptions } from '../ports/shard-options.ts'

/** Notices are stored at most this often. A crash loses what was noted since. */
const STORE_EVERY_MS = 1_000
/** The number of actors in a shard that keep their notice of one trouble. */
const ACTORS_MAX = 100

/** One occurrence of a trouble. */
export interface Note {
  /** The name of the notice's error. */
  readonly name: string
  /** The command of the notice, which gives the actor, and the event by which problems are told apart. */
  readonly command: Command
  /** The entry that has the trouble. */
  readonly seq: number
  readonly details?: object
  /** Words the notice, given the count for all actors and the text for this actor's entries. */
  describe(count: number, entries: string): string
}

/** What is not stored yet of one trouble. */
interface Unstored {
  count: number
  /** The latest note of each actor, with the entry of its first one. The newest actor is last. */
  readonly actors: Map<Address, Note & { readonly firstSeq: number }>
}

interface NoticesHost {
  readonly refusal: unknown
  wake(): void
}

export class Notices implements Extension {
  readonly #options: Pick<ShardOptions, 'journal'>
  readonly #host: NoticesHost
  /** By the id of the problem. */
  readonly #unstored = new Map<string, Unstored>()
  #storedAt = Number.NEGATIVE_INFINITY

  constructor(options: Pick<ShardOptions, 'journal'>, host: NoticesHost) {
    this.#options = options
    this.#host = host
  }

  note(note: Note): void {
    const { name, command, seq } = note
    const { target } = command
    const { id } = familyOf(
      causeOf('deadLetter', target, commandAsEvent(command).type, { name, message: '' }),
    )
    const unstored = this.#unstored.getOrInsertComputed(id, () => ({ count: 0, actors: new Map() }))
    const { actors } = unstored
    const firstSeq = Math.min(seq, actors.get(target)?.firstSeq ?? seq)
    unstored.count++
    actors.delete(target)
    actors.set(target, { firstSeq, ...note })
    if (actors.size > ACTORS_MAX) actors.delete(actors.keys().next().value!)
    this.#host.wake()
  }

  get commitDueAt(): number {
    return this.#unstored.size === 0 ? Number.POSITIVE_INFINITY : this.#storedAt + STORE_EVERY_MS
  }

  /** A shard that is stopping ignores `commitDueAt`, so the notices are then stored at once. */
  get wantsCommit(): boolean {
    return this.#unstored.size > 0 && this.#host.refusal !== undefined
  }

  beforeCommit(open: OpenCommit): void {
    if (open.now < this.commitDueAt && !this.wantsCommit) return
    for (const [problem, unstored] of this.#unstored) this.#store(problem, unstored, open)
    this.#unstored.clear()
    this.#storedAt = open.now
  }

  /** What is noted of an erased actor must not be stored. */
  committed({ removals }: Commit): void {
    if (removals === undefined || this.#unstored.size === 0) return
    const removed = new Set(removals.roots)
    for (const { actors } of this.#unstored.values())
      for (const address of actors.keys()) if (removed.has(rootOf(address))) actors.delete(address)
  }

  #store(problem: string, unstored: Unstored, open: OpenCommit): void {
    const stored = this.#storedNotices(problem, open)
    const count = unstored.count + Math.max(0, ...stored.map(({ error }) => Object(error.details).count ?? 0))
    const earlier = new Map(stored.map(letter => [letter.command.target, letter]))
    const drop = ({ id }: StoredDeadLetter) => open.resolvedLetters.set(id, { id, how: 'dropped' })
    // An actor may have been erased before its trouble was noted.
    const notes = [...unstored.actors.values()].filter(({ command }) => exists(command.target, open))
    for (const { name, command, seq, firstSeq, details, describe } of notes) {
      const replaced = earlier.get(command.target)
      earlier.delete(command.target)
      if (replaced !== undefined) drop(replaced)
      const fromSeq = Math.min(firstSeq, Object(replaced?.error.details).fromSeq ?? firstSeq)
      const entries = fromSeq === seq ? `entry ${seq}` : `entries ${fromSeq} to ${seq}`
      const error: ErrorValue = {
        name,
        message: describe(count, entries),
        details: { ...details, count, fromSeq, toSeq: seq },
      }
      open.deadLetters.push({ position: open.position, at: open.now, command, error })
    }
    const excess = earlier.size + notes.length - ACTORS_MAX
    for (const letter of earlier.values().take(Math.max(0, excess))) drop(letter)
  }

  /** Returns the notices of the problem, oldest first. */
  #storedNotices(problem: string, open: OpenCommit): StoredDeadLetter[] {
    const { journal } = this.#options
    const members = runToCompletion(
      journal.problemMembers({ problem, after: { address: '', letter: '' }, limit: 2 * ACTORS_MAX }),
    )
    const ids = members.map(({ letter }) => letter).filter(id => !open.resolvedLetters.has(id))
    return ids.sort().flatMap(id => journal.deadLetter(id) ?? [])
  }
}

function exists(address: Address, open: OpenCommit): boolean {
  return open.instances.has(address) || open.base.state.record(address) !== undefined
}
