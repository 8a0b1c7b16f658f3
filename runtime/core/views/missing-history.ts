/** Describes histories that no running member has, for errors, the command line and the console. */

import type { MissingHistory } from '#actors/contract/problems.ts'

export function missingHistoryText(histories: readonly MissingHistory[]): string {
  const shards = histories.map(({ shard }) => shard)
  const members = [...new Set(histories.flatMap(history => history.members))].sort()
  const holder = members.length === 0 ? 'a former member' : `member ${members.join(' or ')}`
  return (
    `no running member has the whole history of ${shards.length === 1 ? 'shard' : 'shards'} ${shards.join(', ')}, ` +
    `but ${holder} may have it, so the log is not purged. ` +
    "Start that member on its data directory, or give the history up with 'perdure accept-history-loss'"
  )
}
