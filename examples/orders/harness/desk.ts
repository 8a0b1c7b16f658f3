/**
 * Stands for the mail server and the carrier. Each item is appended to a file, one JSON object in each line, and confirmed
 * once it is written. Items have a key. An item that is submitted twice because a crash lost its confirmation is in the
 * file twice, and its duplicate is ignored by the key.
 */
import { createHash } from 'node:crypto'
import { type FileHandle, open } from 'node:fs/promises'

export class Desk {
  readonly #file: FileHandle
  #waiting: string[] = []
  #writing: Promise<void> | undefined

  private constructor(file: FileHandle) {
    this.#file = file
  }

  static async open(path: string): Promise<Desk> {
    return new Desk(await open(path, 'a'))
  }

  /** Resolves with the number of the item, which is derived from its key. */
  async hand(piece: { readonly key: string; readonly [field: string]: unknown }): Promise<string> {
    this.#waiting.push(`${JSON.stringify(piece)}\n`)
    // Items that arrive during a write are written together in the next one.
    while (this.#writing !== undefined) await this.#writing
    if (this.#waiting.length > 0) {
      this.#writing = this.#write()
      await this.#writing
    }
    return createHash('sha256').update(piece.key).digest('hex').slice(0, 16)
  }

  async close(): Promise<void> {
    await this.#writing
    await this.#file.close()
  }

  async #write(): Promise<void> {
    const pieces = this.#waiting.splice(0)
    try {
      await this.#file.appendFile(pieces.join(''))
    } finally {
      this.#writing = undefined
    }
  }
}
