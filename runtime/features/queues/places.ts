/** Counts the attempts that wait ahead of given ones, in one pass over a backlog however many are asked about. */

import type { QueuePlace } from '#actors/contract/waits.ts'
import type { Offer } from './keyed-offers.ts'

/**
 * Returns the numbers that order the attempts in a queue. They are compared from the left, and the lower goes first.
 */
export function rankOfOffer({ priority, since, offeredIn, token }: Offer): QueuePlace['rank'] {
  return [priority, since, offeredIn, token.epoch, token.task]
}

export function countAhead(places: readonly QueuePlace[], offers: Iterable<Offer>): Map<QueuePlace, number> {
  /** For each key its places in order, each with the offers between it and the one before. */
  const lines = new Map<string, { readonly place: QueuePlace; between: number }[]>()
  for (const place of places.toSorted((a, b) => compare(a.rank, b.rank)))
    lines.getOrInsert(place.key, []).push({ place, between: 0 })
  for (const offer of offers) {
    const line = lines.get(offer.key)
    if (line === undefined || offer.state !== 'waiting') continue
    const rank = rankOfOffer(offer)
    // A binary search finds the first place that is behind the offer. The sums below count the offer for later places
    // too.
    let [low, high] = [0, line.length]
    while (low < high) {
      const middle = (low + high) >> 1
      if (compare(rank, line[middle]?.place.rank ?? []) < 0) high = middle
      else low = middle + 1
    }
    const next = line[low]
    if (next !== undefined) next.between++
  }
  const counts = new Map<QueuePlace, number>()
  for (const line of lines.values()) {
    let sum = 0
    for (const { place, between } of line) {
      sum += between
      counts.set(place, sum)
    }
  }
  return counts
}

function compare(a: QueuePlace['rank'], b: QueuePlace['rank']): number {
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return (a[at] ?? 0) - (b[at] ?? 0)
  return 0
}
