/** Logs why a list or count may lack actors. These are no errors: the index catches up, and later actors may have the name. */

import type { Api, Input } from '../../actors/contract/contract.js'
import { warnOnce } from '../../actors/options/option-names.js'
import { unknownStateProblem } from '../engine/step/until.js'
import type { ShardService } from '../shard/shard-service.js'
import type { ListingDeps } from './listing.js'

type Queries = Pick<Api, 'list' | 'count'>
type Query = Pick<Input<'list'>, 'type' | 'state' | 'tag' | 'where' | 'orderBy'>

/** The names in a message come from clients. */
const MESSAGE_LENGTH_MAX = 300

/** @param startedAt of the runtime */
export function withQueryWarnings(verbs: Queries, service: ShardService, startedAt: number): Queries {
  async function check(query: Query, isEmpty: boolean): Promise<void> {
    const { type, where, orderBy } = query
    if (type === undefined || !service.bindings.has(type)) return
    const warn = (text: string) => {
      const message = text.slice(0, MESSAGE_LENGTH_MAX)
      warnOnce(message, message, { type }, service.logger)
    }
    const names = Object.keys(where ?? {})
    if ((names.length > 0 || orderBy !== undefined) && (await isIndexing(type, startedAt, service)))
      return warn(`a query may miss idle actors, because the attributes of '${type}' are still being indexed`)
    if (!isEmpty) return
    for (const name of [query.state, query.tag && `#${query.tag}`]) {
      const problem = name ? unknownStateProblem(name, service.bindings.current(type)) : undefined
      if (problem !== undefined) warn(`a query may match nothing, because '${type}' ${problem}`)
    }
    const unknown = names.find(name => isUnknownAttribute(type, name, service))
    if (unknown !== undefined)
      warn(
        `a query may match nothing, because no '${type}' in this directory or shard has the attribute '${unknown}'`,
      )
  }
  return {
    async list(request = {}) {
      const page = await verbs.list(request)
      if (request.after === undefined) await check(request, page.length === 0)
      return page
    },
    async count(request = {}) {
      const count = await verbs.count(request)
      await check(request, count === 0)
      return count
    },
  }
}

async function isIndexing(type: string, startedAt: number, deps: ListingDeps): Promise<boolean> {
  for (const { version, attributes } of deps.bindings?.all.filter(one => one.type === type) ?? []) {
    if (attributes === undefined) continue
    const progress = deps.journal.attributeIndexProgress(type, version)
    if (progress?.by === attributes.fingerprint && progress.to === undefined) continue
    const [idle] = await deps.scan(
      deps.journal.listing({ roots: true, type, version, idleSince: startedAt - 1, limit: 1 }),
    )
    // A short program ends before its first backfill, although its steps have indexed all actors.
    if (idle !== undefined && (progress !== undefined || idle.attributes === undefined)) return true
  }
  return false
}

function isUnknownAttribute(type: string, name: string, { journal }: ListingDeps): boolean {
  if (!name.isWellFormed() || journal.suggestions({ type, prefix: name, limit: 1 }).attributes[0] === name)
    return false
  return journal.counts().some(one => one.type === type && one.count > 0)
}
