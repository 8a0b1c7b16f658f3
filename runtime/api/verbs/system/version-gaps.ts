/** The gaps between versions, as findings of `doctor`. */

import type { Finding } from '#actors/contract/system.ts'
import type { ActorCount } from '#actors/ports/journal.ts'
import { type Bindings, formatGap, versionGaps } from '#runtime/core/engine/index.ts'

export const VERSION_GAPS = 'version gaps'

/** A gap may be intended, so it is only a note. Without definitions there is nothing to compare. */
export function gapFindings(bindings: Bindings | undefined, counts: readonly ActorCount[]): Finding[] {
  const gaps = bindings === undefined ? [] : versionGaps(bindings, counts)
  return gaps.map(gap => ({ about: VERSION_GAPS, verdict: 'note', found: formatGap(gap) }))
}
