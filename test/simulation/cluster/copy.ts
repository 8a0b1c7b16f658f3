/** A member's local journal of a shard. It is written after the log, so a crash may lose its last commits. */
import type { Commit } from '#actors/model/commit.ts'
import type { LogPosition } from '#actors/ports/journal.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'
import type { Random } from '../random.ts'

/** The most commits that a crash can lose. */
const BEHIND_MAX = 8

interface Stored {
  readonly commit: Commit
  readonly at: LogPosition | undefined
}

export class Copy {
  journal = new MemoryJournal()
  readonly #random: Random
  #commits: Stored[] = []
  /** The number of commits that no crash can lose. */
  #synced = 0

  constructor(random: Random) {
    this.#random = random
  }

  async append(commit: Commit, at: LogPosition | undefined): Promise<void> {
    await this.journal.append(commit, at)
    this.#commits.push({ commit, at })
  }

  /** Simulates a crash of the member's process. */
  crash(): void {
    const lost = this.#random.pick([0, 0, this.#random.between(0, BEHIND_MAX)])
    if (lost === 0) return
    this.#fill(this.#commits.slice(0, Math.max(this.#synced, this.#commits.length - lost)))
  }

  /** Loses the last commits that have no entries, and so keeps its position. */
  loseEmptyCommits(): void {
    const kept = this.#commits.findLastIndex(({ commit }) => commit.entries.length > 0) + 1
    this.#fill(this.#commits.slice(0, Math.max(this.#synced, kept)))
  }

  sync(): void {
    this.#synced = this.#commits.length
  }

  clone(): Copy {
    const copy = new Copy(this.#random)
    copy.#fill([...this.#commits])
    copy.sync()
    return copy
  }

  #fill(commits: Stored[]): void {
    this.#commits = commits
    const journal = new MemoryJournal()
    this.journal = journal
    for (const { commit, at } of commits) void journal.append(commit, at)
  }
}
