/** Lists a journal's actors without holding them all in memory. */

import type { Journal, ListedActor } from '#actors/ports/journal.ts'

/** The actors of a query, read in pages of its `limit`. */
export function* listAll(
  journal: Journal,
  query: Parameters<Journal['list']>[0] & { readonly limit: number },
): Generator<ListedActor> {
  for (let page = journal.list(query); ;) {
    yield* page
    const last = page[query.limit - 1]
    if (last === undefined) return
    page = journal.list({ ...query, after: last.address })
  }
}
