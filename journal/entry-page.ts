/** Collects one page of history. The entry limit is strict; the byte limit may be exceeded by the last entry. */
import type { JournalEntry } from '../actors/commit.js'

export class EntryPage {
  readonly entries: JournalEntry[] = []
  readonly #limit: number
  #bytesLeft: number

  constructor(limit: number, bytesMax: number) {
    this.#limit = limit
    this.#bytesLeft = bytesMax
  }

  get isFull(): boolean {
    return this.entries.length >= this.#limit || (this.#bytesLeft <= 0 && this.entries.length > 0)
  }

  add(entry: JournalEntry, bytes: number): void {
    this.entries.push(entry)
    this.#bytesLeft -= bytes
  }
}
