/** The response to `stats`, without the counts of types that the caller may not count. */

import type { Api } from '#actors/contract/contract.ts'
import { membersOf } from '#actors/contract/decide-each.ts'
import type { ProblemView } from '#actors/contract/problems.ts'
import type { Stats } from '#actors/contract/views.ts'
import { isNotice } from '#actors/errors/notices.ts'
import { defined } from '#actors/util/defined.ts'
import type { Guard } from './access.ts'
import type { HttpRequest } from './exchange.ts'

export async function statsOfTypes(api: Api, guard: Guard, request: HttpRequest): Promise<Stats> {
  const stats = await api.stats()
  const types = await guard.onlyTypes(request, 'count', stats.actors)
  // Undefined means that the caller may count all types.
  if (types === undefined) return stats
  const { position, bytes, paused } = stats
  // `stats` has only the total of dead letters, so those of the allowed types are counted from their problems.
  let deadLetters = 0
  for (const type of stats.deadLetters === 0 ? [] : types)
    for (const problem of (await api.problems({ type })).problems)
      deadLetters += await lettersOf(problem, api)
  return {
    position,
    bytes,
    actors: stats.actors.filter(({ type }) => types.includes(type)),
    deadLetters,
    ...defined({ paused }),
  }
}

/** The `count` of notices says how often their trouble has occurred, so the notices themselves are counted here. */
async function lettersOf(problem: ProblemView, api: Api): Promise<number> {
  if (problem.kind !== 'deadLetter') return 0
  if (!isNotice(problem)) return problem.count
  return (await membersOf(problem.id, page => api.problemMembers(page))).length
}
