/**
 * The option `complete` of a search, which makes it fail if the index is known to lack actors. The index can lack actors
 * without that being known, so a search that passes proves nothing. An erasure needs `mentions` (mentions/).
 *
 * The check uses verbs that cover all shards. It cannot be left to each shard, because an attribute may be sparse: a
 * version's actors in one shard may all lack it, although that version computes it.
 */

import type { Api, Input } from '#actors/contract/contract.ts'
import { UnavailableError } from '#actors/errors/errors.ts'
import { attributeNamedBy } from '#actors/model/group-counts.ts'
import { isAmong } from '#actors/model/list.ts'

type Search = Pick<Input<'list'>, 'where' | 'orderBy' | 'version' | 'status'> & {
  readonly type: string
  readonly groupBy?: string | undefined
}

const NO_PROOF =
  "A search by attribute can miss actors even if it passes this check: for an erasure, use 'mentions'"

/** @throws UnavailableError if the index is known to be incomplete. It is retryable only if waiting will help. */
export async function assertComplete(
  api: Pick<Api, 'suggest' | 'stats' | 'list'>,
  search: Search,
): Promise<void> {
  const { type } = search
  const refusal = (why: string, retryable = false) =>
    new UnavailableError(
      `a search of '${type}' may miss actors, because ${why}. ${NO_PROOF}`,
      undefined,
      retryable,
    )
  const { index } = await api.suggest({ type, limit: 1 })
  if (index === undefined)
    throw refusal('its index cannot be checked: that needs a running runtime or cluster')
  if (index === 'building') throw refusal('they are still being indexed: try again later', true)
  if (index === 'failed')
    throw refusal(
      "'attributes' has thrown for a stored actor, which the log has named. Edit that function, so that it also reads the states of old actors",
    )
  for (const version of await searchedVersions(api, search))
    for (const name of attributesIn(search)) {
      if (!(await hasAttribute(api, { type, version }, name)))
        throw refusal(
          `no actor of version '${version}' has the attribute '${name}'. List that version under 'previous', and let its 'attributes' return '${name}'`,
        )
    }
}

/** Together these conditions match every value. */
const ANY_VALUE = [{ gte: '' }, { gte: -Number.MAX_VALUE }, { gte: false }]

async function hasAttribute(api: Pick<Api, 'list'>, query: Input<'list'>, name: string): Promise<boolean> {
  for (const condition of ANY_VALUE)
    if ((await api.list({ ...query, where: { [name]: condition }, limit: 1, after: '' })).length > 0)
      return true
  return false
}

/** The versions that have stored actors, as far as the search does not exclude them. */
async function searchedVersions(
  api: Pick<Api, 'stats'>,
  { type, version, status }: Search,
): Promise<Set<string>> {
  const { actors } = await api.stats()
  const stored = actors.filter(row => row.type === type && row.count > 0)
  const searched = stored.filter(
    row => (version ?? row.version) === row.version && isAmong(status, row.status),
  )
  return new Set(searched.map(row => row.version))
}

function attributesIn({ where = {}, orderBy, groupBy = '' }: Search): string[] {
  const names = [...Object.keys(where), orderBy?.replace(/^-/, ''), attributeNamedBy(groupBy)]
  return names.filter(name => name !== undefined)
}
