/** Writing in the thread that asks: everything is done, and told, before a call returns. */
import { isJournalFull } from '../../../actors/errors.js'
import type { JournalPlace } from '../../journal-place.js'
import type { PackedSegment } from '../../segment/segment.js'
import { translating } from '../database.js'
import type { MaintenanceTask, Writing } from './orders.js'
import { Writer, type WriterDeps } from './writer.js'

export class DirectWriting implements Writing {
  readonly #journal: string
  readonly #writer: Writer

  constructor(deps: WriterDeps) {
    this.#journal = deps.journal
    this.#writer = new Writer(deps)
  }

  commit(segment: PackedSegment, place: JournalPlace | undefined): void {
    this.#do(() => this.#writer.commit([segment], place))
  }

  /** Nothing waits. */
  write(): void {}

  settle(): void {
    this.#do(() => {
      this.#writer.settle()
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
