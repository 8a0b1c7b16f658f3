/** Sums up what a retry would do with failed actors, for the command line and the console. */

import type { Address } from '../model/address.ts'
import type { RetryPreview } from './problems.ts'

/** The actors that a retry would not resume, for one reason. Numbers and addresses in the reason may differ. */
export interface LeftActors {
  /** The reason as it was given for `example`. */
  readonly reason: string
  readonly example: Address
  count: number
}

export interface RetrySummary {
  readonly resumed: number
  readonly left: number
  /** The most frequent first. */
  readonly reasons: readonly LeftActors[]
  /** By the type of an event: how many of the resumed actors have published it since their failure. */
  readonly published: readonly (readonly [type: string, count: number])[]
  /** The steps that keep actors from being resumed, unless the retry names them as harmless. */
  readonly steps: readonly string[]
}

const REQUESTS_AT_ONCE = 4

/** Previews the retry of each actor, and adds up the results. */
export async function retrySummary(
  actors: readonly { readonly address: Address }[],
  preview: (address: Address) => Promise<RetryPreview>,
): Promise<RetrySummary> {
  const reasons = new Map<string, LeftActors>()
  // `counts` has the number of resumed actors for each published event type, and `names` the steps that block a retry.
  const counts = new Map<string, number>()
  const names = new Set<string>()
  let [resumed, left] = [0, 0]
  for (let from = 0; from < actors.length; from += REQUESTS_AT_ONCE) {
    const members = actors.slice(from, from + REQUESTS_AT_ONCE)
    const previews = await Promise.all(members.map(({ address }) => preview(address).catch(unlessDeleted)))
    for (const [index, { reason, published = [], steps = [] }] of previews.entries()) {
      // A preview has a `reason` only if the retry would not resume the actor.
      if (reason === undefined) {
        resumed++
        for (const type of published) counts.set(type, (counts.get(type) ?? 0) + 1)
        continue
      }
      left++
      for (const name of steps) names.add(name)
      // Reasons that differ only in addresses, such as `order/o-1`, or in numbers count as one.
      const pattern = reason.replace(/\S+\/\S+|\d+/g, '')
      const same = reasons.get(pattern) ?? { reason, example: members[index]!.address, count: 0 }
      same.count++
      reasons.set(pattern, same)
    }
  }
  const sorted = [...reasons.values()].sort((a, b) => b.count - a.count)
  return { resumed, left, reasons: sorted, published: [...counts], steps: [...names] }
}

function unlessDeleted(error: unknown): RetryPreview {
  if (Object(error).code !== 'NotFound') throw error
  return { resumes: false, reason: 'it was deleted' }
}
