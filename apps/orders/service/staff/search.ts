/** Finds orders by their id, customer or signals. The index has only the hashes of signals. */
import type { Client } from 'perdure'
import { personalSignals } from '../../actors/fraud/models.ts'
import { signalPrefix } from '../../actors/order/options.ts'
import { order } from '../definitions.ts'
import { requestApi } from '../http/api.ts'
import { isKey } from '../intake/fields.ts'
import { signalsOf } from '../intake/signals.ts'
import { type ListedMark, mapInChunks, readMarks, type Subject, subjectsOf } from './marks.ts'
import { type OrderFile, readOrderFile } from './open-cases.ts'

export const matchesMax = 20
const signalNamesMax = 100

/** A phone number is compared by its digits alone, so a text such as `order-1234567890` must not count as one. */
const phoneNumber = /^[\d\s+()./\p{Pd}\p{Cf}]+$/u

export interface Findings {
  /** Newest first. */
  readonly orders: readonly OrderFile[]
  readonly subjects: readonly Subject[]
  readonly marks: readonly ListedMark[]
  /** Orders may be missing, as after an upgrade, while the signals of earlier orders are indexed in the background. */
  readonly mayBeIncomplete: boolean
}

export class StaffSearch {
  readonly #client: Client
  readonly #signalKey: string | undefined

  constructor(client: Client, signalKey: string | undefined) {
    this.#client = client
    this.#signalKey = signalKey
  }

  /** The marks of an order's customer and signals, and the other orders with those signals. */
  findRelated({ orderId, purchase }: OrderFile): Promise<Findings> {
    const subjects = subjectsOf(purchase)
    const signals = subjects.filter(one => 'signal' in one)
    // A profile that cannot be read must not keep a reviewer from answering a case.
    return this.#find(subjects, signals, orderId).catch(error => {
      console.warn(`An order's page lacks its marks and related orders: ${error}`)
      return { orders: [], subjects, marks: [], mayBeIncomplete: true }
    })
  }

  findSubject(subject: Subject): Promise<Findings> {
    return this.#find([subject], [subject])
  }

  /** Tries the text as an order's id, as a customer, and as the value of each signal. */
  async findText(text: string): Promise<Findings> {
    if (text === '') return { orders: [], subjects: [], marks: [], mayBeIncomplete: false }
    const { names } = await describeSignalIndex(this.#client)
    const mayBePhone = phoneNumber.test(text.normalize('NFKC'))
    const tried = [...names, ...personalSignals, 'ip'].filter(name => name !== 'phone' || mayBePhone)
    const values = this.#signalKey ? tried.map(name => [name, text] as const) : []
    const signals = Object.entries(signalsOf(values, this.#signalKey) ?? {}).map(([signal, hash]) => ({
      signal,
      hash,
    }))
    // A customer's id may be an email address, and people write an order's number with or without `#`.
    const customers = [...new Set([text, text.toLowerCase()])].filter(isKey).map(customer => ({ customer }))
    const orderIds = [text, text.startsWith('#') ? text.slice(1) : `#${text}`].filter(isKey)
    // The staff may have blocked a kind of signal that no order has had yet. So marks are read for all `signals`, but
    // orders are queried only by the names that the index has.
    const indexed = signals.filter(({ signal }) => names.includes(signal))
    const [found, files] = await Promise.all([
      this.#find([...customers, ...signals], [...customers, ...indexed]),
      Promise.all(orderIds.map(id => readOrderFile(this.#client, id))),
    ])
    const named = files.filter(file => file.order || file.afterSale)
    const others = found.orders.filter(({ orderId }) => !orderIds.includes(orderId))
    return { ...found, orders: [...named, ...others] }
  }

  /** Reads the marks of `subjects`, and the orders of the subjects in `queried`. */
  async #find(subjects: Subject[], queried: Subject[], exceptId?: string): Promise<Findings> {
    // This is checked before the queries, since the indexing may end while they run.
    const mayBeIncomplete =
      subjects.some(one => 'signal' in one) && !(await describeSignalIndex(this.#client)).isIndexed
    const [marks, ids] = await Promise.all([
      readMarks(this.#client, subjects),
      mapInChunks(queried, one => this.#listOrders(one, exceptId)),
    ])
    const orders = await mapInChunks([...new Set(ids.flat())], id => readOrderFile(this.#client, id))
    orders.sort((a, b) => (b.purchase?.at ?? 0) - (a.purchase?.at ?? 0))
    return { orders, subjects, marks, mayBeIncomplete }
  }

  async #listOrders(subject: Subject, exceptId?: string): Promise<string[]> {
    const where = 'customer' in subject ? subject : { [signalPrefix + subject.signal]: subject.hash }
    const ids: string[] = []
    for await (const { key } of this.#client.list(order, { where, order: 'newest', limit: matchesMax + 1 }))
      if (key !== exceptId) ids.push(key)
    return ids.slice(0, matchesMax)
  }
}

/** Returns the names of the signals that orders have had, and whether all orders are in the index yet. */
export async function describeSignalIndex(client: Client): Promise<{ names: string[]; isIndexed: boolean }> {
  const path = `/suggestions/${order.type}?prefix=${signalPrefix}&limit=${signalNamesMax}`
  const reply = await requestApi<{ attributes: string[]; isIndexed?: boolean }>(client, 'staff', path)
  const names = reply.attributes.map(name => name.slice(signalPrefix.length))
  return { names, isIndexed: reply.isIndexed === true }
}
