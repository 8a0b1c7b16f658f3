/** Lists and counts the open cases. On a busy shard each query waits for its turn, so they are few and concurrent. */
import type { Client } from 'perdure'
import { type CaseKind, type caseAttributes, caseKinds } from '../../actors/common/cases.js'
import { afterSale, order } from '../definitions.js'
import { listRows, mergeRows, type OrderBy, type Row } from './paging.js'

type Holder = typeof order | typeof afterSale
type CaseAttributes = ReturnType<typeof caseAttributes>

/** An order or an after-sale actor that has open cases. */
export interface CaseRow extends Row {
  readonly attributes: CaseAttributes
}

interface CaseQuery {
  /** The kind of the actor's oldest case. Undefined stands for any kind. */
  readonly kind: CaseKind | undefined
  readonly orderBy: OrderBy
  readonly after?: string | undefined
}

interface HolderQueue {
  /** Several cases of one actor count once, under the kind of the oldest. */
  readonly counts: ReadonlyMap<CaseKind, number>
  find(limit: number, query: CaseQuery): Promise<CaseRow[]>
}

export interface CaseQueue extends HolderQueue {
  /** The orders whose oldest case is of that kind. Those that have waited longest come first. */
  findOldest(limit: number, kind: CaseKind): Promise<{ orderId: string; kind: CaseKind; since: number }[]>
}

/** From this many cases of one definition on, each kind takes a query of its own. */
const listedMax = 200
const kinds = Object.keys(caseKinds) as CaseKind[]

const withCases = (kind?: CaseKind) =>
  ({ status: 'active', where: kind ? { case: kind } : { needsStaff: true } }) as const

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
      const rows = await find(limit, { kind, orderBy: 'caseSince' })
      return rows.map(({ key, attributes }) => ({ orderId: key, kind, since: attributes.caseSince! }))
    },
  }
}

/**
 * Reads the cases of either the orders or the after-sale actors. Usually one list holds them all, and the counts and
 * the oldest cases are taken from that list. Further queries are made only if the list is cut off at `listedMax`, or
 * for another page than the first of the oldest cases.
 */
async function readQueueOf(client: Client, holder: Holder): Promise<HolderQueue> {
  const oldest: CaseRow[] = []
  const query = { ...withCases(), orderBy: 'caseSince', limit: listedMax } as const
  for await (const row of client.list<CaseAttributes>(holder, query)) oldest.push(row)

  const hasAll = oldest.length < listedMax
  const oldestOf = (kind?: CaseKind) => (kind ? oldest.filter(row => row.attributes.case === kind) : oldest)
  const count = (kind: CaseKind) =>
    hasAll ? oldestOf(kind).length : client.count<CaseAttributes>(holder, withCases(kind))
  return {
    counts: new Map(await Promise.all(kinds.map(async kind => [kind, await count(kind)] as const))),
    async find(limit, { kind, orderBy, after }) {
      const known = oldestOf(kind)
      // A query for a kind would log a warning if no actor of this type has ever had a case.
      if (hasAll && known.length === 0) return []
      const beginsWithOldest = orderBy === 'caseSince' && after === undefined
      if (beginsWithOldest && (hasAll || known.length >= limit)) return known.slice(0, limit)
      return await listRows(client, {
        type: holder.type,
        where: withCases(kind).where,
        orderBy,
        after,
        limit,
      })
    },
  }
}
