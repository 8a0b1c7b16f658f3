/**
 * Finds positions in the journals, by time, for consumer groups that still read the stream `EVENTS`
 * (runtime/features/consumer-groups/legacy.ts).
 */

import type { Limits } from '#actors/limits/limits.ts'
import type { Clock } from '#actors/ports/clock.ts'
import type { ClusterClient } from '#cluster/index.ts'
import { isWanted } from '#runtime/features/consumer-groups/group-actor.ts'
import type { GroupSource } from '#runtime/features/consumer-groups/group-state.ts'

const HOUR_MS = 3_600_000
/**
 * A group that reads the stream may be long forgotten. So it holds back retention only for as long as the stream keeps
 * events by default.
 */
const HOLD_MS = 7 * 24 * HOUR_MS

interface Deps {
  readonly clock: Clock
  readonly limits: Limits
}

/**
 * Returns the time at which a group changes from the stream to the journals. It is the earliest time from which the
 * journals have all events, and from which a group that last read the stream at `readAt` has seen none.
 * @param formatSince since when the cluster writes its present format. If that is unknown, the result is infinity,
 *   which is later than every commit.
 */
export function cutTime(readAt: number, formatSince: number | undefined, { clock, limits }: Deps): number {
  // The group holds back retention only for `HOLD_MS`, so older entries may be gone. The hour is a margin.
  const held = clock.now() - HOLD_MS + HOUR_MS
  return Math.max(readAt + 2 * limits.clockSkewMsMax, formatSince ?? Number.POSITIVE_INFINITY, held)
}

/** The time from which entries are kept for a group that has acknowledged the stream up to an offset. */
export async function heldSince(
  source: GroupSource,
  offset: string,
  { client, clock, limits }: Deps & { readonly client: ClusterClient },
): Promise<number> {
  const now = clock.now()
  // If the stream cannot be read, or has a gap, the group may need any entry.
  const page = await client.eventPage(source.type, offset).catch(() => undefined)
  if (page === undefined || page.gap) return now - HOLD_MS
  const next = page.events.find(({ event }) => isWanted(source, event.type))
  // The group needs the entries from its next wanted event on. If the page has none, the group needs nothing before the
  // page's end, which is now if the stream has no more.
  const at = next?.at ?? (page.isLast ? now : (page.events.at(-1)?.at ?? 0))
  // The stream is only roughly in the order of time.
  return Math.max(now - HOLD_MS, at - 2 * limits.clockSkewMsMax - limits.leaseMs)
}
