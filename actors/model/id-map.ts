/** Ids of the index that are in memory: those of a batch, or of commits that are not materialized yet. */

import type { Address } from './address.js'
import type { IndexedId } from './command-id.js'

export class IdMap {
  readonly #byActor = new Map<Address, Map<string, IndexedId>>()

  get isEmpty(): boolean {
    return this.#byActor.size === 0
  }

  /** Replaces an earlier outcome of the same id. */
  add(id: IndexedId): void {
    const ofActor = this.#byActor.get(id.address) ?? new Map<string, IndexedId>()
    this.#byActor.set(id.address, ofActor.set(id.command.commandId, id))
  }

  get(address: Address, commandId: string): IndexedId | undefined {
    return this.#byActor.get(address)?.get(commandId)
  }

  all(): IndexedId[] {
    return [...this.#byActor.values()].flatMap(ofActor => [...ofActor.values()])
  }
}
