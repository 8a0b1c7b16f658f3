/** Counts the suspended actors of a shard, for metrics. */

import { UnavailableError } from '#actors/errors/errors.js'
import type { ProblemGroup } from '#actors/model/problem.js'
import type { ShardService } from './shard-service.js'

/** A type may occur several times. A shard that ends meanwhile has none: its next owner counts them. */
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
