/** A member's local journal of a shard. It is written after the log, so a crash may lose its last commits. */
import type { Commit } from '../../../actors/model/commit.js'
import type { LogPosition } from '../../../actors/ports/journal.js'
import { MemoryJournal } from '../../support/memory-journal.js'
import type { Random } from '../random.js'

/** The most commits that a crash can lose. */
const BEHIND_MAX = 8

export class Copy {
  journal = new MemoryJournal()
  readonly #random: Random
  #commits: { readonly commit: Commit; readonly at: LogPosition | undefined }[] = []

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
    const left = this.#commits.slice(0, Math.max(0, this.#commits.length - lost))
    this.#commits = left
    const journal = new MemoryJournal()
    this.journal = journal
    for (const { commit, at } of left) void journal.append(commit, at)
  }
}
