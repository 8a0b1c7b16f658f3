/** Counts the suspended actors of a shard, for metrics. */

import { UnavailableError } from '#actors/errors/errors.ts'
import type { ProblemGroup } from '#actors/model/problem.ts'
import type { ShardService } from './shard-service.ts'

/**
 * Returns counts by type, in which a type may occur several times. Returns none if the shard ends meanwhile, since its
 * next owner counts its actors.
 */
export async function suspendedCounts(
  service: ShardService,
): Promise<Pick<ProblemGroup, 'type' | 'count'>[]> {
  try {
    const { journal } = service
    if (journal.list({ quarantined: true, limit: 1 }).length === 0) return []
    const { problems } = await service.scan(journal.problems(undefined))
    return problems.filter(({ kind }) => kind === 'suspended')
  } catch (error) {
    if (error instanceof UnavailableError) return []
    throw error
  }
}
