/** Writes in the calling thread. Each call finishes and reports before it returns. */
import { isJournalFull } from '../../../actors/errors.js'
import type { JournalMetadata } from '../../journal-metadata.js'
import type { PackedSegment } from '../../segment/segment.js'
import { translating } from '../database.js'
import type { JournalWriter, MaintenanceTask } from './journal-writer.js'
import { Writer, type WriterDeps } from './writer.js'

export class DirectWriter implements JournalWriter {
  readonly #journal: string
  readonly #writer: Writer

  constructor(deps: WriterDeps) {
    this.#journal = deps.journal
    this.#writer = new Writer(deps)
  }

  commit(segment: PackedSegment, metadata: JournalMetadata | undefined): void {
    this.#do(() => this.#writer.commit([segment], metadata))
  }

  /** Nothing is buffered. */
  write(): void {}

  materialize(): void {
    this.#do(() => {
      this.#writer.materialize()
      while (this.#writer.work());
    })
  }

  run(maintenanceTask: MaintenanceTask): number {
    return this.#do(() => this.#writer.run(maintenanceTask))
  }

  runLater(maintenanceTask: MaintenanceTask): void {
    try {
      this.run(maintenanceTask)
    } catch (error) {
      if (!isJournalFull(error)) throw error
    }
  }

  beginCompaction(upTo: number): void {
    this.#writer.beginCompaction(upTo)
  }

  endCompaction(): void {
    this.#writer.endCompaction()
  }

  close(then: () => void): void {
    try {
      this.#do(() => this.#writer.close())
    } finally {
      then()
    }
  }

  #do<T>(work: () => T): T {
    return translating(this.#journal, work)
  }
}
