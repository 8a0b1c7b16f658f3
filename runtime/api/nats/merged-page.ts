/**
 * Makes one page of the sorted rows of all shards. Each shard is asked for its share of the page, and again if it may have more rows that
 * belong to it. That takes at most two rounds, unless rows change meanwhile.
 */

export interface ShardedRows<Row> {
  readonly shards: number
  /** Returns a shard's first rows in order. They are fewer than `limit` only if it has no more. */
  read(shard: number, limit: number): Promise<readonly Row[]>
  /** Sorts rows of several shards, and returns the same objects. */
  sort(rows: Row[]): Row[]
}

/** Returns the first `limit` rows of all shards. */
export async function mergedPage<Row extends object>(
  source: ShardedRows<Row>,
  limit: number,
): Promise<Row[]> {
  const share = shareOf(limit, source.shards)
  const parts = Array.from(
    { length: source.shards },
    (_, shard): Part<Row> => ({ shard, limit: share, rows: [] }),
  )
  for (let unread = parts; ;) {
    // In a later round, a shard is read from its first row again. If it continued after its last row instead, a row
    // that has moved in the order could be missed or come twice.
    await Promise.all(
      unread.map(async part => {
        part.rows = await source.read(part.shard, part.limit)
      }),
    )
    const page = source.sort(parts.flatMap(part => part.rows)).slice(0, limit)
    unread = []
    for (const part of parts) {
      const more = roomAfter(part, page, limit)
      if (more === 0) continue
      part.limit += more
      unread.push(part)
    }
    if (unread.length === 0) return page
  }
}

/** What a shard was asked for, and what it returned. */
interface Part<Row> {
  readonly shard: number
  limit: number
  rows: readonly Row[]
}

/**
 * Returns how many rows a shard is first asked for. A hash spreads the actors, so few shards have more than three
 * standard deviations above the mean.
 */
function shareOf(limit: number, shards: number): number {
  const mean = limit / shards
  return Math.min(limit, Math.ceil(mean + 3 * Math.sqrt(mean)) + 1)
}

/** Counts the places of the page that further rows of this shard could take. */
function roomAfter<Row>(part: Part<Row>, page: readonly Row[], limit: number): number {
  // A shard can add nothing if it has no more rows, or if its last row is already beyond the page.
  if (part.rows.length < part.limit) return 0
  const index = page.indexOf(part.rows.at(-1)!)
  return index === -1 ? 0 : limit - 1 - index
}
