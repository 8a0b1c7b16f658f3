/** Lists and counts the open cases. On a busy shard each query waits for its turn, so they are few and concurrent. */
import type { Client } from 'perdure'
import {
  type CaseKind,
  type caseAttributes,
  caseKinds,
  type KindAttributes,
  morePrefix,
  sincePrefix,
} from '../../actors/common/cases.ts'
import { afterSale, order } from '../definitions.ts'
import { requestApi } from '../http/api.ts'
import { listRows, mergeRows, type OrderBy, type Row } from './paging.ts'

type Holder = typeof order | typeof afterSale
type CaseAttributes = ReturnType<typeof caseAttributes> & KindAttributes

/** An order or an after-sale actor that has open cases. */
export interface CaseRow extends Row {
  readonly attributes: CaseAttributes
}

interface CaseQuery {
  /** A kind of which the actor has a case. Undefined stands for any kind. */
  readonly kind: CaseKind | undefined
  readonly orderBy: OrderBy
  readonly after?: string | undefined
}

interface HolderQueue {
  readonly counts: ReadonlyMap<CaseKind, number>
  find(limit: number, query: CaseQuery): Promise<CaseRow[]>
}

export interface CaseQueue extends HolderQueue {
  /** The orders that have a case of that kind. Those that have waited longest come first. */
  findOldest(limit: number, kind: CaseKind): Promise<{ orderId: string; kind: CaseKind; since: number }[]>
}

/** From this many cases of one definition on, each kind takes a query of its own. */
const listedMax = 200
const kinds = Object.keys(caseKinds) as CaseKind[]

const withCases = { status: 'active', where: { needsStaff: true } } as const

/** The attribute with the time of an actor's oldest case of this kind, or of any kind. */
export const sinceOf = (kind: CaseKind | undefined) =>
  kind ? (`${sincePrefix}${kind}` as const) : 'caseSince'

export async function readCaseQueue(client: Client): Promise<CaseQueue> {
  const queues = await Promise.all([order, afterSale].map(holder => readQueueOf(client, holder)))
  const sum = (kind: CaseKind) => queues.reduce((all, { counts }) => all + counts.get(kind)!, 0)
  async function find(limit: number, query: CaseQuery): Promise<CaseRow[]> {
    const found = await Promise.all(queues.map(queue => queue.find(limit, query)))
    return mergeRows(found, query.orderBy).slice(0, limit)
  }
  return {
    counts: new Map(kinds.map(kind => [kind, sum(kind)])),
    find,
    async findOldest(limit, kind) {
      const rows = await find(limit, { kind, orderBy: sinceOf(kind) })
      return rows.map(({ key, attributes }) => ({ orderId: key, kind, since: attributes[sinceOf(kind)]! }))
    },
  }
}

/**
 * Reads the cases of either the orders or the after-sale actors. Usually one list holds them all, and the counts and
 * the oldest cases are taken from that list. Further queries are made only if the list is cut off at `listedMax`, or
 * for another page than the first of the oldest cases.
 */
async function readQueueOf(client: Client, holder: Holder): Promise<HolderQueue> {
  const query = { ...withCases, orderBy: 'caseSince', limit: listedMax } as const
  const oldest: CaseRow[] = await Array.fromAsync(client.list<CaseAttributes>(holder, query))

  const hasAll = oldest.length < listedMax
  const oldestOf = (kind?: CaseKind) =>
    mergeRows([oldest.filter(row => row.attributes[sinceOf(kind)] !== undefined)], sinceOf(kind))
  const countListed = (kind: CaseKind) => oldestOf(kind).length + sumFurtherCases(oldestOf(kind), kind)
  const counts = hasAll
    ? new Map(kinds.map(kind => [kind, countListed(kind)]))
    : await queryCounts(client, holder)
  return {
    counts,
    async find(limit, { kind, orderBy, after }) {
      // A query for an attribute that no actor of this type has ever had would log a warning.
      const isEmpty = kind ? counts.get(kind) === 0 : oldest.length === 0
      if (isEmpty) return []
      const beginsWithOldest = orderBy === sinceOf(kind) && after === undefined
      const hasPage = hasAll || (kind === undefined && limit <= listedMax)
      if (beginsWithOldest && hasPage) return oldestOf(kind).slice(0, limit)
      // An actor that lacks the attribute of `orderBy` is left out, so that attribute also selects the kind.
      return await listRows(client, { type: holder.type, where: withCases.where, orderBy, after, limit })
    },
  }
}

function sumFurtherCases(rows: readonly CaseRow[], kind: CaseKind): number {
  return rows.reduce((sum, { attributes }) => sum + (attributes[`${morePrefix}${kind}`] ?? 0), 0)
}

/** Counts each kind in the index. Only the actors that have several cases of one kind are listed. */
async function queryCounts(client: Client, holder: Holder): Promise<Map<CaseKind, number>> {
  const path = `/suggestions/${holder.type}?limit=100`
  const known = await Promise.all(
    [sincePrefix, morePrefix].map(prefix =>
      requestApi<{ attributes: string[] }>(client, 'staff', `${path}&prefix=${prefix}`),
    ),
  )
  const names = known.flatMap(({ attributes }) => attributes)
  async function count(kind: CaseKind): Promise<number> {
    if (!names.includes(sinceOf(kind))) return 0
    const where: { [Name in keyof KindAttributes]?: { gte: number } } = { [sinceOf(kind)]: { gte: 0 } }
    const holders = await client.count<CaseAttributes>(holder, { status: 'active', where })
    const orderBy = `${morePrefix}${kind}` as const
    if (!names.includes(orderBy)) return holders
    const withSeveral = client.list<CaseAttributes>(holder, { status: 'active', orderBy })
    return holders + sumFurtherCases(await Array.fromAsync(withSeveral), kind)
  }
  return new Map(await Promise.all(kinds.map(async kind => [kind, await count(kind)] as const)))
}
