/** Lists and counts the open cases. On a busy shard each query waits for its turn, so they are few and concurrent. */
import type { Client } from 'perdure'
import { type CaseKind, type caseAttributes, caseKinds } from '../../actors/common/cases.js'
import { afterSale, order } from '../definitions.js'
import { bySince } from './open-cases.js'

interface WaitingOrder {
  readonly orderId: string
  readonly kind: CaseKind
  readonly since: number
}

export interface CaseQueue {
  /** Several cases of one actor count once, under the kind of the oldest. */
  readonly counts: ReadonlyMap<CaseKind, number>
  /** The orders whose oldest case is of that kind, or of any. Those that have waited longest come first. */
  findOldest(limit: number, kind?: CaseKind): Promise<WaitingOrder[]>
}

type Holder = typeof order | typeof afterSale
type CaseAttributes = ReturnType<typeof caseAttributes>

/** From this many cases of one definition on, each kind takes a query of its own. */
const listedMax = 200
const kinds = Object.keys(caseKinds) as CaseKind[]

const withCases = (kind?: CaseKind) =>
  ({ status: 'active', where: kind ? { case: kind } : { needsStaff: true } }) as const

export async function readCaseQueue(client: Client): Promise<CaseQueue> {
  const queues = await Promise.all([order, afterSale].map(holder => readQueueOf(client, holder)))
  const sum = (kind: CaseKind) => queues.reduce((all, { counts }) => all + counts.get(kind)!, 0)
  return {
    counts: new Map(kinds.map(kind => [kind, sum(kind)])),
    async findOldest(limit, kind) {
      const found = await Promise.all(queues.map(queue => queue.findOldest(limit, kind)))
      return found.flat().sort(bySince).slice(0, limit)
    },
  }
}

/**
 * Reads the cases of either the orders or the after-sale actors. Usually one list holds them all, and the counts and
 * the oldest cases are taken from that list. Further queries are made only if the list is cut off at `listedMax`.
 */
async function readQueueOf(client: Client, holder: Holder): Promise<CaseQueue> {
  async function list(limit: number, kind?: CaseKind): Promise<WaitingOrder[]> {
    const query = { ...withCases(kind), orderBy: 'caseSince', limit } as const
    const found: WaitingOrder[] = []
    for await (const { key, attributes } of client.list<CaseAttributes>(holder, query))
      found.push({ orderId: key, kind: attributes.case!, since: attributes.caseSince! })
    return found
  }

  const listed = await list(listedMax)
  const hasAll = listed.length < listedMax
  const listedOf = (kind?: CaseKind) => (kind ? listed.filter(one => one.kind === kind) : listed)
  const count = (kind: CaseKind) =>
    hasAll ? listedOf(kind).length : client.count<CaseAttributes>(holder, withCases(kind))
  return {
    counts: new Map(await Promise.all(kinds.map(async kind => [kind, await count(kind)] as const))),
    async findOldest(limit, kind) {
      const known = listedOf(kind)
      return hasAll || known.length >= limit ? known.slice(0, limit) : await list(limit, kind)
    },
  }
}
