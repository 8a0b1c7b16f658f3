/** Lists and counts the actors of all shards. */

import type { Api, Input } from '#actors/contract/contract.ts'
import type { ListedView } from '#actors/contract/views.ts'
import type { Limits } from '#actors/limits/limits.ts'
import { type GroupCount, GroupCounts } from '#actors/model/group-counts.ts'
import { orderOf, rowPositionOf } from '#actors/model/list.ts'
import { mergedPage } from './merged-page.ts'
import type { ShardRequests } from './shard-requests.ts'

export function queriesOfAllShards(
  requests: ShardRequests,
  shards: number,
  { pageRowsMax }: Limits,
): Pick<Api, 'list' | 'count' | 'countBy'> {
  return {
    list: (request = {}) => listOfAll(request, requests, shards, pageRowsMax),
    async count(request = {}) {
      const counts = await requests.ofAll<number>('count', request)
      return Math.min(
        counts.reduce((sum, count) => sum + count, 0),
        request.upTo ?? Number.POSITIVE_INFINITY,
      )
    },
    async countBy(request) {
      const groups = new GroupCounts(pageRowsMax)
      for (const { value, count } of (await requests.ofAll<GroupCount[]>('countBy', request)).flat())
        groups.add([value], count)
      return groups.list()
    },
  }
}

function listOfAll(
  request: Input<'list'>,
  requests: ShardRequests,
  shards: number,
  pageRowsMax: number,
): Promise<ListedView[]> {
  // Until 3.1: the rows must be merged in the order in which the shards have them, or the next page would skip some.
  let isAsIn20 = true
  const positionOf = (last: ListedView) => rowPositionOf(last, request)
  const read = (shard: number, limit: number): Promise<ListedView[]> =>
    requests.pageOf<ListedView>(shard, 'list', request, limit, positionOf, ({ sortsBooleansApart }) => {
      if (sortsBooleansApart === true) isAsIn20 = false
    })
  const sort = (views: ListedView[]): ListedView[] => {
    const order = orderOf(request, request.after, isAsIn20)
    if (order === undefined) return views.sort((a, b) => (a.id < b.id ? -1 : a.id > b.id ? 1 : 0))
    // `order.page` needs rows with an `address`. With a limit of `all.length`, it sorts them all.
    const all = views.map(view => ({ ...view, address: view.id, view }))
    return order.page(all, all.length).map(({ view }) => view)
  }
  return mergedPage({ shards, read, sort }, Math.min(request.limit ?? pageRowsMax, pageRowsMax))
}
