/** The fixture of a test of a journal on disk: a directory, an in-memory model journal, and a maker of commits for both. */

import { CommitMaker } from './journal-commits.ts'
import { temporaryDirectory } from './journal-files.ts'
import { MemoryJournal } from './memory-journal.ts'

export interface JournalFixture {
  readonly path: string
  readonly remove: () => void
  readonly model: MemoryJournal
  readonly maker: CommitMaker
}

export function journalFixture(): JournalFixture {
  return { ...temporaryDirectory(), model: new MemoryJournal(), maker: new CommitMaker() }
}
