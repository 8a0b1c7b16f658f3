/** The blobs in a cluster's backup: one file for each, named by its hash. */
import { createReadStream, existsSync, mkdirSync, rmSync } from 'node:fs'
import { stat, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { type BlobSource, readBlob } from '#actors/codec/blob.ts'
import { BlobNotFoundError } from '#actors/errors/errors.ts'
import { syncDirectory } from '#journal/index.ts'

const CHUNK_BYTES = 1024 * 1024

export class BlobFiles implements BlobSource {
  readonly #directory: string
  readonly #saving = new Set<string>()

  constructor(backup: string) {
    this.#directory = join(backup, 'blob-files')
  }

  async size(hash: string): Promise<number | undefined> {
    const file = this.#fileOf(hash)
    return existsSync(file) ? (await stat(file)).size : undefined
  }

  read(hash: string): AsyncIterable<Uint8Array> {
    return createReadStream(this.#fileOf(hash), { highWaterMark: CHUNK_BYTES })
  }

  /**
   * Copies a blob into the backup, and checks its hash. The result is `known` if an earlier call has saved the blob, or
   * is doing so.
   */
  async save(hash: string, source: BlobSource, signal: AbortSignal): Promise<'saved' | 'known' | 'missing'> {
    const file = this.#fileOf(hash)
    if (this.#saving.has(hash) || existsSync(file)) return 'known'
    this.#saving.add(hash)
    try {
      mkdirSync(dirname(file), { recursive: true })
      await writeFile(file, readBlob(hash, source), { flush: true, signal })
      syncDirectory(file)
      return 'saved'
    } catch (error) {
      rmSync(file, { force: true })
      if (!(error instanceof BlobNotFoundError)) throw error
      return 'missing'
    } finally {
      this.#saving.delete(hash)
    }
  }

  /** Returns a blob's path. The files are spread over 256 directories. */
  #fileOf(hash: string): string {
    return join(this.#directory, hash.slice(0, 2), hash)
  }
}
