/**
 * Lists and counts actors as of the last commit: those in tables, and those whose commits are not in tables yet. A list
 * made in shares contains each matching actor once. An actor that changes meanwhile is judged by its state when it is
 * read.
 */

import { type Address, idOf, parentOf, rootOf } from '../../actors/address.js'
import type {
  ActorCount,
  EndedActor,
  ListedActor,
  ListFilter,
  ListQuery,
  Shares,
} from '../../actors/journal.js'
import { AttributeOrder } from '../../actors/list-order.js'
import { byAddress, listedActor, matches } from '../query.js'
import { actorCounts } from './actor-counts.js'
import type { ActorIndex } from './actor-index.js'
import type { ActorTable } from './actor-table.js'
import { merged } from './address-source.js'
import type { MemTableActor } from './mem-table.js'
import type { MemTables } from './mem-tables.js'
import { orderedPage } from './ordered-list.js'

/** Number of rows, and of actors that are not in tables yet, that one share reads. */
const SHARE_ROWS = 48
const SHARE_MEM_TABLE_ACTORS = 1_024
/** Number of addresses read at a time; some of them may not match. */
const STRETCH_MIN = 256
const STRETCH_MAX = 16_384

export class Lists {
  readonly #table: ActorTable
  readonly #index: ActorIndex
  readonly #memTables: () => MemTables

  constructor(table: ActorTable, index: ActorIndex, memTables: () => MemTables) {
    this.#table = table
    this.#index = index
    this.#memTables = memTables
  }

  *listing({ after = '', limit, orderBy, ...filter }: ListQuery): Shares<ListedActor[]> {
    if (orderBy !== undefined && limit > 0)
      return yield* this.#ordered(filter, new AttributeOrder(orderBy, after || undefined), limit)
    const page: ListedActor[] = []
    if (limit > 0) yield* this.#walk(filter, { after, limit }, actor => page.push(actor) < limit)
    return page
  }

  *#ordered(filter: ListFilter, order: AttributeOrder, limit: number): Shares<ListedActor[]> {
    return yield* orderedPage(order, limit, {
      inMemory: yield* this.#matchesInMemTables(filter, ''),
      indexed: this.#index.inOrder(filter, order),
      matching: address => {
        const actor = this.#now(address)
        return actor !== undefined && matches(filter, actor) ? actor : undefined
      },
      eachMatching: take =>
        this.#walk(filter, { after: '', limit }, actor => {
          take(actor)
          return true
        }),
    })
  }

  *counting(filter: ListFilter): Shares<number> {
    const counted = this.#index.count(filter)
    if (counted !== undefined) return this.#corrected(counted, filter)
    let count = 0
    yield* this.#walk(filter, { after: '', limit: Number.POSITIVE_INFINITY }, () => {
      count++
      return true
    })
    return count
  }

  /** Runs several queries: call it within a transaction. */
  counts(): ActorCount[] {
    return actorCounts(this.#table, this.#memTables())
  }

  /** Root actors of a type that ended at or before `until`, oldest first. */
  ended(type: string, until: number, limit: number, from: number): EndedActor[] {
    const recent = this.#memTables().hasEnded(until) ? [...this.#memTables().actors()] : []
    const inMemory = recent.filter(actor => actor.at >= from && hasEnded(actor, type, until))
    // A child that is not in the tables yet was started by an actor that is active there, or whose end is not there either.
    const busy = new Set(
      inMemory.length === 0 ? [] : recent.filter(isActiveChild).map(one => rootOf(one.address)),
    )
    const hasActiveChild = (root: Address): boolean =>
      busy.has(root) || this.#table.activeBelow(root).some(child => this.#now(child)?.status === 'active')
    return [...inMemory, ...this.#table.ended(type, until, limit, from)]
      .sort((a, b) => a.at - b.at || byAddress(a, b))
      .slice(0, limit)
      .map(({ address, at, position }) => ({
        address,
        at,
        position,
        hasActiveChild: hasActiveChild(address),
      }))
  }

  /** Calls `take` with each matching actor, in address order, until it returns false. */
  *#walk(
    filter: ListFilter,
    { after, limit }: { readonly after: Address; readonly limit: number },
    take: (actor: ListedActor) => boolean,
  ): Shares<void> {
    const inMemory = yield* this.#matchesInMemTables(filter, after)
    const rows = this.#index.source(filter, limit)
    const length = Math.min(STRETCH_MAX, Math.max(STRETCH_MIN, 2 * limit))
    let [next, looked] = [0, 0]
    for (let from = after; ; ) {
      const { addresses, end } = yield* rows(from, length)
      const begin = next
      while (next < inMemory.length && (end === undefined || inMemory[next]! <= end)) next++
      for (const address of merged(addresses, inMemory.slice(begin, next))) {
        const actor = this.#now(address)
        if (actor !== undefined && matches(filter, actor) && !take(actor)) return
        if (++looked % SHARE_ROWS === 0) yield
      }
      if (end === undefined) return
      from = end
    }
  }

  *#matchesInMemTables(filter: ListFilter, after: Address): Shares<Address[]> {
    const found: Address[] = []
    let looked = 0
    for (const actor of this.#memTables().actors()) {
      if (actor.address > after && matches(filter, listedActor(actor, actor.index))) found.push(actor.address)
      if (++looked % SHARE_MEM_TABLE_ACTORS === 0) yield
    }
    return found.sort()
  }

  #now(address: Address): ListedActor | undefined {
    const inMemory = this.#memTables().find(address)
    if (inMemory !== undefined) return listedActor(inMemory, inMemory.index)
    return this.#memTables().isRemoved(address) ? undefined : this.#table.listed(address)
  }

  /** Corrects the count for actors whose rows are out of date. */
  #corrected(rows: NonNullable<ReturnType<ActorIndex['count']>>, filter: ListFilter): number {
    const inMemory = this.#memTables()
    let { count } = rows
    for (const kind of this.#table.kindsOf(inMemory.removedRoots())) if (rows.kinds.has(kind)) count--
    for (const actor of inMemory.actors()) {
      if (!inMemory.isRemoved(actor.address) && rows.kinds.has(this.#index.kindOf(actor.address) ?? 0))
        count--
      if (matches(filter, listedActor(actor, actor.index))) count++
    }
    return count
  }
}

function isActiveChild({ address, status }: MemTableActor): boolean {
  return status === 'active' && parentOf(address) !== undefined
}

function hasEnded({ address, status, at }: MemTableActor, type: string, until: number): boolean {
  return status !== 'active' && at <= until && parentOf(address) === undefined && idOf(address).type === type
}
