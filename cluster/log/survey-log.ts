/**
 * Detects lost commits: compares a shard's log with a journal that does not match it, and records which member's journal
 * holds entries that the log has lost.
 */

import { LogMismatchError } from '#actors/errors/errors.ts'
import type { Commit } from '#actors/model/commit.ts'
import type { LogPosition } from '#actors/ports/journal.ts'
import type { ClusterConnection } from '../connection/connection.ts'
import type { Names } from '../connection/names.ts'
import { ClusterMetadata } from '../members/buckets.ts'
import { followCommits, type ReaderDeps } from './commit-reader.ts'
import { logState } from './stream-reads.ts'

export interface LogSurvey {
  /**
   * The position at which the log begins, or undefined if it has nothing. If it is above 1, the earlier entries were
   * purged, or exist only in journals.
   */
  readonly first: number | undefined
  /** Position at which the log ends; below `first` if it has no entry. */
  readonly last: number
  /** Position of the last entry that log and journal have in common. */
  readonly agreed: number
}

/**
 * A commit as a journal keeps it, perhaps without some of its entries. Two commits count as the same if they have the
 * same first position and the same time.
 */
type KeptCommit = Pick<Commit, 'first' | 'at' | 'entries'>

/**
 * @param own the journal's commits in order, as far as it has them.
 * @throws LogMismatchError when the stream was replaced, or is purged meanwhile; UnavailableError.
 */
export async function surveyLog(
  deps: ReaderDeps,
  shard: number,
  own: Iterator<KeptCommit>,
): Promise<LogSurvey> {
  await assertLogNotReplaced(deps, shard)
  const comparison = new Comparison(own)
  const reader = followCommits(deps, shard, 'anything', ({ commit }) => {
    if (commit !== undefined) comparison.add(commit)
  })
  try {
    await reader.caughtUp()
  } finally {
    await reader.stop()
  }
  const { first, last, agreed } = comparison
  return { first, last, agreed }
}

/** @throws LogMismatchError when the stream is not the one that this member has started with; UnavailableError. */
export async function assertLogNotReplaced(deps: ReaderDeps, shard: number): Promise<void> {
  const { names, journalCreated } = deps.layout
  const created = (await logState(deps))?.created ?? 'an unknown time'
  if (created !== journalCreated)
    throw new LogMismatchError(
      'another stream',
      { stream: names.journalStream, shard },
      `the stream created at ${journalCreated}`,
      `one created at ${created}`,
    )
}

/** Takes the log's commits in order, and compares them with the journal's, to find how far the two agree. */
class Comparison implements LogSurvey {
  first: number | undefined
  last = 0
  agreed = 0
  readonly #own: Iterator<KeptCommit>
  /** The journal's next commit with entries that has not been compared yet. It is undefined at the journal's end. */
  #next: KeptCommit | undefined
  /** False from the first difference on. After that, only `last` is updated. */
  #agrees = true

  constructor(own: Iterator<KeptCommit>) {
    this.#own = own
    this.#step()
  }

  add({ first, at, entries }: KeptCommit): void {
    // A commit without entries counts only if it is the log's first and begins late, as after the log was continued
    // from a journal. It then shows where the log begins.
    if (entries.length === 0 && (first === 1 || this.first !== undefined)) return
    if (this.first === undefined) {
      this.first = first
      // There is nothing to compare purged commits with.
      while (this.#next !== undefined && this.#next.first < first) this.#step()
    }
    this.last = first + entries.length - 1
    if (entries.length === 0 || !this.#agrees || this.#next === undefined) return
    // A commit that the journal has pruned cannot be compared either.
    if (this.#next.first > this.last) return
    // The journal may have pruned some entries of a commit, so it may have fewer than the log, but not more.
    this.#agrees =
      this.#next.first === first && this.#next.at === at && this.#next.entries.length <= entries.length
    if (!this.#agrees) return
    this.agreed = this.last
    this.#step()
  }

  #step(): void {
    do {
      const { value, done } = this.#own.next()
      this.#next = done === true ? undefined : value
    } while (this.#next?.entries.length === 0)
  }
}

/** Where a journal ends. Commits without entries, such as those of dead letters, advance only `end`. */
export interface JournalLength {
  readonly position: number
  /** The position of the journal's last commit in the log. Absent if an earlier release stored this length. */
  readonly end?: Pick<LogPosition, 'incarnation' | 'sequence'> | undefined
}

export function isLongerJournal(a: JournalLength, b: JournalLength): boolean {
  if (a.position !== b.position) return a.position > b.position
  if (a.end === undefined || b.end === undefined) return false
  return (a.end.incarnation - b.end.incarnation || a.end.sequence - b.end.sequence) > 0
}

/** Says that a member's journal holds entries of a shard that the log has lost. */
export interface LostTail extends JournalLength {
  /** The member that has the lost part. */
  readonly member: string
  /** Last position in the log. */
  readonly logPosition: number
}

const key = (shard: number) => `lost.${shard}`

/**
 * Records in the shards bucket which shards have lost the end of their log while a member's journal still holds it. A member
 * with a shorter journal must not continue such a shard, or acknowledged commits would be lost silently.
 */
export class LostTails {
  readonly #metadata: ClusterMetadata

  constructor(connection: ClusterConnection, names: Names) {
    this.#metadata = new ClusterMetadata(connection, names)
  }

  get(shard: number): Promise<LostTail | undefined> {
    return this.#metadata.get<LostTail>(key(shard))
  }

  /** Stores the tail, unless a longer journal is known. */
  async note(shard: number, tail: LostTail): Promise<void> {
    await this.#metadata.update<LostTail>(key(shard), known =>
      isLongerJournal(tail, known ?? { position: 0 }) ? tail : undefined,
    )
  }

  forget(shard: number): Promise<void> {
    return this.#metadata.delete(key(shard))
  }
}
