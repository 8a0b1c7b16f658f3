/** The response to `stats`, without the counts of types that the caller may not count. */

import type { Api } from '#actors/contract/contract.ts'
import type { Stats } from '#actors/contract/views.ts'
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
    for (const { kind, count } of (await api.problems({ type })).problems)
      if (kind === 'deadLetter') deadLetters += count
  return {
    position,
    bytes,
    actors: stats.actors.filter(({ type }) => types.includes(type)),
    deadLetters,
    ...defined({ paused }),
  }
}
