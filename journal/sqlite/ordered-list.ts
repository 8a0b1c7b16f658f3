/**
 * Makes a page of a list that is ordered by an attribute. There are two ways: read the attribute's index in order until the page is full,
 * which is fast when many actors match; or sort all that match, which is fast when few do. Both run in turns, and the first to end decides.
 */
import type { Address } from '../../actors/address.js'
import type { ListedActor, Shares } from '../../actors/journal.js'
import type { AttributeOrder, SortKey } from '../../actors/list-order.js'
import { unorderedFrom } from './attribute-text.js'

export interface OrderedSources {
  /** Rows of the attribute's index in the order of their values; those with equal values in any order. */
  readonly indexed: Iterable<readonly SortKey[]>
  /** Actors that may match and are not in the index yet. */
  readonly inMemory: readonly Address[]
  /** The actor as it is now, if it matches. */
  matching(address: Address): ListedActor | undefined
  eachMatching(take: (actor: ListedActor) => void): Shares<void>
}

/** Actors that one share reads. */
const SHARE_ACTORS = 48

export function* orderedPage(
  order: AttributeOrder,
  limit: number,
  sources: OrderedSources,
): Shares<ListedActor[]> {
  const page = new Page(order, limit)
  const byIndex = readIndex(order, page, sources)
  const byFilter = sources.eachMatching(actor => page.add(actor))
  // Enough for the index alone if a third of the actors match.
  const headStart = (3 * limit) / SHARE_ACTORS + 2
  for (let shares = 0; byIndex.next().done !== true; shares++) {
    yield
    if (shares > headStart && byFilter.next().done === true) break
  }
  return page.actors()
}

function* readIndex(
  order: AttributeOrder,
  page: Page,
  { indexed, inMemory, matching }: OrderedSources,
): Shares<void> {
  let read = 0
  for (const address of inMemory) {
    page.add(matching(address))
    if (++read % SHARE_ACTORS === 0) yield
  }
  for (const rows of indexed) {
    for (const row of rows) {
      const { last } = page
      if (last !== undefined && order.compareValues(row.value, last.value) > 0 && !isNear(row, last)) return
      const isOutside = !order.isAfterPosition(row) || (last !== undefined && order.compare(row, last) > 0)
      if (isOutside && isExact(row)) continue
      page.add(matching(row.address))
      if (++read % SHARE_ACTORS === 0) yield
    }
    yield
  }
}

/** The index returns half a surrogate pair as U+FFFD, or joined with the character after it. */
function isExact({ value }: SortKey): boolean {
  return typeof value === 'string' ? unorderedFrom(value) === -1 : Number.isSafeInteger(value)
}

/** Whether the index may have the two in another order. It may have a fraction as its neighbouring number. */
function isNear({ value: one }: SortKey, { value: other }: SortKey): boolean {
  if (typeof one === 'string' && typeof other === 'string') {
    const at = unorderedFrom(one)
    return at !== -1 && at === unorderedFrom(other) && other.startsWith(one.slice(0, at))
  }
  return (
    typeof one === 'number' && typeof other === 'number' && Math.abs(one - other) <= Math.abs(one) * 2 ** -50
  )
}

/** The first actors among those added; holds at most twice the limit. */
class Page {
  /** Once the page is full: no actor after this one is on it. */
  last: SortKey | undefined
  #actors = new Map<Address, ListedActor>()
  readonly #order: AttributeOrder
  readonly #limit: number

  constructor(order: AttributeOrder, limit: number) {
    this.#order = order
    this.#limit = limit
  }

  add(actor: ListedActor | undefined): void {
    const key = actor && this.#order.keyOf(actor)
    if (key === undefined || !this.#order.isAfterPosition(key) || this.#actors.has(key.address)) return
    this.#actors.set(key.address, actor!)
    if (this.#actors.size % this.#limit !== 0) return
    const first = this.actors()
    this.#actors = new Map(first.map(one => [one.address, one]))
    this.last = this.#order.keyOf(first.at(-1)!)
  }

  actors(): ListedActor[] {
    return this.#order.page(this.#actors.values(), this.#limit)
  }
}
