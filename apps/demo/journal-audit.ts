/**
 * Reads the result of the orders from the journal after the run, through its public SQL views.
 *
 * The digest covers the results only: the states of each order and the results of its activities, sorted by id. It does
 * not depend on the order of commands to different orders, the number of attempts or the times of commits. So a run
 * with kills has the same digest as one without.
 */
import { createHash } from 'node:crypto'
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import Database from 'better-sqlite3'
import type { OrderPayment } from '../orders/actors/order/events.ts'
import { paymentsIn } from './money.ts'
import type { OrderCommand } from './order-record.ts'
import { orderState } from './order-state.ts'

export interface JournalFindings {
  /** Final states by order id, sorted. */
  readonly states: ReadonlyMap<string, string>
  /** Amount of each purchased order, by order id, in the shop's currency. */
  readonly amounts: ReadonlyMap<string, number>
  /** Acknowledged commands that are missing in the journal. */
  readonly lost: number
  /** Commands that are in the journal more than once, or were never sent. */
  readonly surplus: number
  readonly digest: string
  /** Steps of all actors: orders, their after-sale actors and risk profiles. */
  readonly steps: number
  /** Size of the journal's files. */
  readonly bytes: number
  /** The part of `bytes` that is in free pages, which later commits use. */
  readonly freeBytes: number
}

/** A row of the view `history`; `event` and `value` are JSON. */
interface Entry {
  readonly kind: string
  readonly event: string
  readonly value: string | null
}

interface Event {
  readonly type: string
  readonly at?: number
  readonly payments?: readonly OrderPayment[]
  /** Present in an activity's result. */
  readonly id?: string
  readonly status?: string
  readonly output?: unknown
}

/** Answers of the reviewer, which are not commands of the input. */
const ANSWERS = ['APPROVE', 'REFUSE']

/** @param acknowledged all acknowledged commands */
export async function auditJournal(
  path: string,
  acknowledged: AsyncIterable<OrderCommand>,
): Promise<JournalFindings> {
  const commands = new CommandCount()
  for await (const { orderId, event } of acknowledged) commands.expect(orderId, event)
  const database = new Database(join(path, 'journal.db'), { readonly: true })
  const states = new Map<string, string>()
  const amounts = new Map<string, number>()
  const hash = createHash('sha256')
  let steps = 0
  let freeBytes = 0
  try {
    const pragma = (name: string): number => database.pragma(name, { simple: true }) as number
    freeBytes = pragma('freelist_count') * pragma('page_size')
    // An actor's `seq` is the number of its steps.
    steps = database.prepare<[], number>('SELECT total(seq) FROM actors').pluck().get() ?? 0
    // An address with a second slash is that of an order's child.
    const orders = database.prepare<[], { address: string; value: string }>(
      "SELECT address, value FROM actors WHERE address GLOB 'order/*' AND address NOT GLOB 'order/*/*' ORDER BY address",
    )
    const history = database.prepare<[string], Entry>(
      'SELECT kind, event, value FROM history WHERE address = ? ORDER BY seq',
    )
    for (const { address, value } of orders.all()) {
      const orderId = decodeURIComponent(address.slice('order/'.length))
      states.set(orderId, orderState(JSON.parse(value)))
      // For the digest: the state values that the order has passed through, and the results of its activities.
      const path: string[] = []
      const brought: string[] = []
      for (const entry of history.iterate(address)) {
        const event = JSON.parse(entry.event) as Event
        if (entry.kind === 'message' && !ANSWERS.includes(event.type)) commands.find(orderId, event)
        if (event.payments !== undefined) amounts.set(orderId, paymentsIn(event.payments))
        if (entry.value !== null) path.push(entry.value)
        if (event.status === 'done') brought.push(JSON.stringify([event.id, event.output]))
      }
      // Shipments are booked in parallel, so their results may arrive in any order.
      hash.update(JSON.stringify([address, path, brought.sort()]))
    }
  } finally {
    database.close()
  }
  const bytes = readdirSync(path).reduce((sum, name) => sum + statSync(join(path, name)).size, 0)
  return { states, amounts, steps, ...commands.result, digest: hash.digest('hex'), bytes, freeBytes }
}

/** Compares the commands in the journal with the acknowledged ones. */
class CommandCount {
  /**
   * For each command, how often it was acknowledged minus how often the journal has it. A positive count means lost,
   * and a negative one surplus.
   */
  readonly #missing = new Map<string, number>()

  expect(orderId: string, { type, at }: Event): void {
    this.#count(`${orderId} ${type} ${at}`, 1)
  }

  find(orderId: string, { type, at }: Event): void {
    this.#count(`${orderId} ${type} ${at}`, -1)
  }

  #count(command: string, by: number): void {
    const count = (this.#missing.get(command) ?? 0) + by
    if (count === 0) this.#missing.delete(command)
    else this.#missing.set(command, count)
  }

  get result(): { lost: number; surplus: number } {
    const counts = [...this.#missing.values()]
    const sum = (sign: number) => counts.reduce((total, count) => total + Math.max(0, sign * count), 0)
    return { lost: sum(1), surplus: sum(-1) }
  }
}
