/** Writes backfilled attributes to actor rows, within the caller's transaction. */
import type { AttributesEntry } from '../../../actors/journal.js'
import { AttributeProgress } from '../attribute-progress.js'
import { writeAttributes } from '../attribute-text.js'
import type { Connection, Statement } from '../database.js'

export class AttributeRows {
  readonly #progress: AttributeProgress
  readonly #update: Statement

  constructor(db: Connection) {
    this.#progress = new AttributeProgress(db)
    this.#update = db.prepare('UPDATE actor SET attributes = ? WHERE address = ? AND seq = ?')
  }

  /** Returns the number of actors; 0 if the previous page of the backfill was not written. */
  enter({ type, version, from, entered, actors }: AttributesEntry): number {
    const found = this.#progress.read(type, version)
    if (found?.by !== from?.by || found?.to !== from?.to) return 0
    for (const { address, seq, attributes } of actors)
      this.#update.run(writeAttributes(attributes), address, seq)
    this.#progress.write(type, version, entered)
    return actors.length
  }
}
