/**
 * Stands for the mail server and the carrier. Each item is appended to a file, one JSON object in each line, and
 * confirmed once it is written. Items have a key. An item that is submitted twice because a crash lost its confirmation
 * is in the file twice, and its duplicate is ignored by the key.
 */
import { hash } from 'node:crypto'
import { appendFileSync, closeSync, openSync } from 'node:fs'

export class Desk {
  readonly #file: number
  #lines = ''
  #written: Promise<void> | undefined

  constructor(path: string) {
    this.#file = openSync(path, 'a')
  }

  /** Resolves with the number of the item, which is derived from its key. */
  async hand(piece: { readonly key: string; readonly [field: string]: unknown }): Promise<string> {
    this.#lines += `${JSON.stringify(piece)}\n`
    // The activities of one commit start together, and share a write.
    this.#written ??= Promise.resolve().then(() => this.#write())
    await this.#written
    return hash('sha256', piece.key).slice(0, 16)
  }

  async close(): Promise<void> {
    await this.#written
    closeSync(this.#file)
  }

  #write(): void {
    const lines = this.#lines
    this.#lines = ''
    this.#written = undefined
    appendFileSync(this.#file, lines)
  }
}
