/**
 * Measures how far consumer groups are behind, for metrics. It reads the journals, so it also sees a group that has no
 * consumer.
 */

import { UnavailableError } from '#actors/errors/errors.ts'
import type { GroupLag } from '#runtime/core/observe/engine-metrics.ts'
import type { ShardService } from '#runtime/core/shard/shard-service.ts'
import type { LagCounter } from './lag.ts'
import { acknowledgedGroups } from './shard-system.ts'

/**
 * Returns the lags of the groups in this shard. Returns none if the shard ends meanwhile: its next owner measures them.
 */
export async function groupLags(service: ShardService, counter: LagCounter): Promise<GroupLag[]> {
  const groups = await groupsOf(service)
  const counted = await counter.withLag(groups)
  const now = service.clock.now()
  return counted.map(({ name, lag }) => ({
    group: name,
    events: lag?.unread ?? 0,
    ms: Math.max(0, now - (lag?.oldestAt ?? now)),
  }))
}

async function groupsOf(service: ShardService) {
  try {
    return await service.scan(acknowledgedGroups(service.journal))
  } catch (error) {
    if (error instanceof UnavailableError) return []
    throw error
  }
}
