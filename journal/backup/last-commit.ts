/** Tells a restore up to which time a backup reaches. */

import type { Journal } from '#actors/ports/journal.ts'

/** Returns the time of a journal's last commit, or 0 if it has none. */
export function lastCommitTime(journal: Journal): number {
  // Unlike `commits`, `published` also yields a commit whose entries an erasure or retention has deleted.
  const [last] = journal.published(Math.max(0, journal.position - 1))
  return last?.at ?? 0
}
