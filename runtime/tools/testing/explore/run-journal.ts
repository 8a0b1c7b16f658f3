/** The journal of a run. Creating and opening one costs more than most scenarios, so both are done as seldom as possible. */

import { readFileSync, writeFileSync } from 'node:fs'
import type { Commit } from '#actors/model/commit.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { journalFiles } from '#journal/index.ts'
import { withOverrides } from '../with-overrides.ts'

/** The file of a journal without commits. */
let emptyFile: Uint8Array | undefined

export class RunJournal {
  readonly #append: (journal: Journal, commit: Commit) => Promise<void>
  #journal: Journal | undefined
  #isNew = true
  #isCrashing = false

  constructor(append: (journal: Journal, commit: Commit) => Promise<void>) {
    this.#append = append
  }

  open(directory: string, open: () => Journal): Journal {
    // A run begins with a copy of an empty journal. Only the first run of the process creates that journal.
    if (this.#isNew) {
      const file = journalFiles(directory).journal
      if (emptyFile === undefined) open().close()
      emptyFile ??= readFileSync(file)
      writeFileSync(file, emptyFile)
      this.#isNew = false
    }
    // During a crash, `close` does nothing, and the restarted runtime gets the same open journal back.
    const journal = (this.#isCrashing && this.#journal) || open()
    this.#journal = journal
    return withOverrides(journal, {
      wasKilled: this.#isCrashing,
      append: commit => this.#append(journal, commit),
      close: () => void (this.#isCrashing || journal.close()),
    })
  }

  /** Keeps the journal open during `restart`. It holds only what is durable, so the new shard finds what it would after a kill. */
  across(restart: () => void): void {
    this.#isCrashing = true
    try {
      restart()
    } finally {
      this.#isCrashing = false
    }
  }
}
