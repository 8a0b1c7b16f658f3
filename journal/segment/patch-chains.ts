/**
 * Counts the consecutive patches sent to the log for each actor, so that a full state is written before the chain gets
 * too long to apply.
 *
 * Invariant: the number of tracked actors is bounded. An untracked actor is written in full.
 */
import type { Address } from '../../actors/address.js'
import { limits } from '../../actors/limits.js'

interface Chain {
  /** Size of the full state at the start of the chain. */
  readonly wholeBytes: number
  patches: number
  patchBytes: number
}

export class PatchChains {
  readonly #chains = new Map<Address, Chain>()

  /** Whether the actor's next record may be a patch. */
  mayProceed(address: Address): boolean {
    const chain = this.#chains.get(address)
    return chain !== undefined && chain.patches < limits.logPatchesMax && chain.patchBytes < chain.wholeBytes
  }

  wroteWhole(address: Address, bytes: number): void {
    // Evicts the oldest chain if the map is full.
    this.#chains.delete(address)
    if (this.#chains.size >= limits.logPatchedActorsMax)
      this.#chains.delete(this.#chains.keys().next().value!)
    this.#chains.set(address, { wholeBytes: bytes, patches: 0, patchBytes: 0 })
  }

  wrotePatch(address: Address, bytes: number): void {
    const chain = this.#chains.get(address)
    if (chain === undefined) return
    chain.patches++
    chain.patchBytes += bytes
  }

  forget(address: Address): void {
    this.#chains.delete(address)
  }
}
