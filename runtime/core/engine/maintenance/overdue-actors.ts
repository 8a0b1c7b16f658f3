/**
 * Lists the ended actors that are kept beyond `retainMs` although nothing else reports them. They may have personal data
 * that should be gone by now, so an operator must know.
 */

import type { KeptActors } from '#actors/contract/problems.ts'
import { type Address, typeOf } from '#actors/model/address.ts'
import type { ShardOptions } from '../ports/shard-options.ts'
import type { KeptVersion } from './retention-rules.ts'

/** How many such actors a shard counts for each type and reason. */
const COUNTED_MAX = 1_000

type Deps = Pick<ShardOptions, 'journal' | 'clock'>

export class OverdueActors {
  readonly #deps: Deps
  readonly #keptVersions: readonly KeptVersion[]
  /** By type. Each sweep of retention notes them again, so they need not be stored. */
  readonly #keptByLetters = new Map<string, Set<Address>>()

  constructor(deps: Deps, keptVersions: readonly KeptVersion[]) {
    this.#deps = deps
    this.#keptVersions = keptVersions
  }

  noteKeptByLetters(root: Address): void {
    const type = typeOf(root)
    const roots = this.#keptByLetters.getOrInsert(type, new Set())
    if (roots.size < COUNTED_MAX) roots.add(root)
  }

  list(): KeptActors[] {
    const { journal, clock } = this.#deps
    const found: KeptActors[] = []
    for (const [type, noted] of this.#keptByLetters) {
      // An operator may have resolved letters since the last sweep.
      const roots = new Set(journal.rootsWithLetters([...noted]))
      this.#keptByLetters.set(type, roots)
      const [example] = roots
      if (example !== undefined) found.push({ type, count: roots.size, example })
    }
    for (const { type, version, retainMs } of this.#keptVersions) {
      const ended = journal.ended({ type, versions: [version], until: clock.now() - retainMs }, COUNTED_MAX)
      if (ended.length > 0) found.push({ type, version, count: ended.length, example: ended[0]!.address })
    }
    return found
  }
}
