/** The fixture of a test of a journal on disk: a directory, an in-memory model journal, and a maker of commits for both. */

import { CommitMaker } from './journal-commits.js'
import { temporaryDirectory } from './journal-files.js'
import { MemoryJournal } from './memory-journal.js'

export interface JournalFixture {
  readonly path: string
  readonly remove: () => void
  readonly model: MemoryJournal
  readonly maker: CommitMaker
}

export function journalFixture(): JournalFixture {
  return { ...temporaryDirectory(), model: new MemoryJournal(), maker: new CommitMaker() }
}
