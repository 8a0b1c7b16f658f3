/**
 * Refuses a query for a state or tag that no listed version and no stored actor has, since its empty result would hide
 * a misspelling. Only all shards together can tell that, so this wraps the verbs of a whole runtime or cluster.
 */

import type { Api, Input } from '#actors/contract/contract.ts'
import { InvalidOptionError } from '#actors/errors/errors.ts'
import { namedStatesOf } from '#actors/model/list.ts'
import { type Bindings, unknownStateProblem } from '#runtime/core/engine/index.ts'

type Queries = Pick<Api, 'list' | 'count' | 'countBy'>

/** @param bindings without them, the states of no type are known */
export function withKnownStates(verbs: Queries, bindings: Bindings | undefined): Queries {
  async function assertKnown({ type, state, tag }: Input<'count'>): Promise<void> {
    if (type === undefined || bindings?.has(type) !== true) return
    for (const { name, filter } of namedStatesOf({ state, tag })) {
      // The verb itself refuses a value that is no string. An empty name matches nothing, and is no misspelling.
      const problem =
        typeof name === 'string' && !/^#?$/.test(name) && unknownStateProblem(name, bindings.current(type))
      if (problem && (await verbs.count({ type, ...filter, upTo: 1 })) === 0)
        throw new InvalidOptionError(
          type,
          `the query can match nothing, because '${type}' ${problem}`,
          filter,
        )
    }
  }
  return {
    async list(request = {}) {
      // A later page is not refused, although the last actor may have left a former state meanwhile.
      if (request.after === undefined) await assertKnown(request)
      return verbs.list(request)
    },
    async count(request = {}) {
      await assertKnown(request)
      return verbs.count(request)
    },
    async countBy(request) {
      await assertKnown(request)
      return verbs.countBy(request)
    },
  }
}
