/**
 * Refuses a query for a state or tag that no listed version and no stored actor has, since its empty result would hide
 * a misspelling. Only all shards together can tell that, so this wraps the verbs of a whole runtime or cluster.
 */

import type { Api, Input } from '#actors/contract/contract.ts'
import { InvalidOptionError } from '#actors/errors/errors.ts'
import type { Where } from '#actors/model/attributes.ts'
import { namedStatesOf } from '#actors/model/list.ts'
import { defined } from '#actors/util/defined.ts'
import { type Bindings, unknownStateProblem } from '#runtime/core/engine/index.ts'
import { GRANTED_WHERE } from '#runtime/core/views/redaction.ts'

type Queries = Pick<Api, 'list' | 'count' | 'countBy'>

/** @param bindings without them, the states of no type are known */
export function withKnownStates(verbs: Queries, bindings: Bindings | undefined): Queries {
  async function assertKnown(request: Input<'count'>): Promise<void> {
    const { type, state, tag } = request
    if (type === undefined || bindings?.has(type) !== true) return
    // A caller with a grant must not learn from a refusal whether an actor of somebody else is in a former state.
    const granted = defined({ where: Reflect.get(request, GRANTED_WHERE) as Where | undefined })
    for (const { name, filter } of namedStatesOf({ state, tag })) {
      // The verb itself refuses a value that is no string. An empty name matches nothing, and is no misspelling.
      if (typeof name !== 'string' || name === '' || name === '#') continue
      // A grant may show states and hide tags, or the reverse. Its caller has searched by the kind that it shows.
      const maySuggest = (known: string) =>
        granted.where === undefined || known.startsWith('#') === name.startsWith('#')
      const problem =
        filter.state !== undefined && name.startsWith('#')
          ? `has no state '${name}': use 'tag' for a tag`
          : unknownStateProblem(name, bindings.current(type), maySuggest)
      if (problem !== undefined && (await verbs.count({ type, ...filter, ...granted, upTo: 1 })) === 0)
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
