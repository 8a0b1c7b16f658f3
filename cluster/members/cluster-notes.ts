/** Small JSON values that members share in the bucket of shards, beside the table of owners. Their keys are not numbers. */
import { type KV, Kvm } from '@nats-io/kv'
import type { ClusterConnection } from '../connection.js'
import type { Names } from '../names.js'
import { isRevisionConflict } from './buckets.js'

export class ClusterNotes {
  readonly #connection: ClusterConnection
  readonly #names: Names
  #opened: Promise<KV> | undefined

  constructor(connection: ClusterConnection, names: Names) {
    this.#connection = connection
    this.#names = names
  }

  async get<Note>(key: string): Promise<Note | undefined> {
    return (await this.#read<Note>(key)).note
  }

  /**
   * Replaces a note by what `change` makes of it, or keeps it if that is undefined. Returns the note afterwards.
   * @param change called again when another member wrote in between.
   */
  async update<Note>(
    key: string,
    change: (known: Note | undefined) => Note | undefined,
  ): Promise<Note | undefined> {
    for (;;) {
      const { note, revision } = await this.#read<Note>(key)
      const next = change(note)
      if (next === undefined) return note
      try {
        await (await this.#bucket()).put(key, JSON.stringify(next), { previousSeq: revision })
        return next
      } catch (error) {
        if (!isRevisionConflict(error)) throw error
      }
    }
  }

  async delete(key: string): Promise<void> {
    await (await this.#bucket()).delete(key)
  }

  async #read<Note>(key: string): Promise<{ readonly note: Note | undefined; readonly revision: number }> {
    const entry = await (await this.#bucket()).get(key)
    return {
      note: entry?.operation === 'PUT' ? entry.json<Note>() : undefined,
      revision: entry?.revision ?? 0,
    }
  }

  #bucket(): Promise<KV> {
    this.#opened ??= new Kvm(this.#connection.js).open(this.#names.shardsBucket).catch((error: unknown) => {
      this.#opened = undefined
      throw error
    })
    return this.#opened
  }
}
