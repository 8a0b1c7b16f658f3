/** Finds the root actors that end in a commit, and how long they have run. Records do not have the time of their start; the journal does. */
import { type Address, typeOf } from '#actors/model/address.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import type { Journal } from '#actors/ports/journal.ts'

export interface ActorDuration {
  readonly type: string
  readonly ms: number
}

export class ActorDurations {
  /** The times of this commit's starts, by incarnation. */
  readonly #starts = new Map<number, number>()
  readonly #ended: Pick<ActorRecord, 'address' | 'incarnation' | 'at'>[] = []
  /** The actor that is being stepped, if it was active. */
  #active: Address | undefined

  noteBefore(record: ActorRecord | undefined): void {
    this.#active = record?.status === 'active' ? record.address : undefined
  }

  note(record: ActorRecord): void {
    const { address, incarnation, position, at, status, child } = record
    if (child !== undefined) return
    // An actor's `incarnation` is the journal position of the entry that started it.
    const isStart = incarnation === position
    if (isStart) this.#starts.set(incarnation, at)
    if (status !== 'active' && (isStart || this.#active === address))
      this.#ended.push({ address, incarnation, at })
    this.noteBefore(record)
  }

  /** @param journal with all earlier commits but not this one, which may remove an actor or start another at its address */
  measure(journal: Pick<Journal, 'startedAt'>): ActorDuration[] {
    return this.#ended.flatMap(ended => {
      try {
        const startedAt = this.#starts.get(ended.incarnation) ?? journal.startedAt(ended)
        return { type: typeOf(ended.address), ms: ended.at - startedAt }
      } catch {
        // A metric must not end the shard. Whoever needs the damaged data reports it.
        return []
      }
    })
  }
}
