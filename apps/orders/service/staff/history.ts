/**
 * Reads what only the history of an order has: its items, late reports, its profiles' answers and the staff's notes.
 */
import { isDeepStrictEqual } from 'node:util'
import { html } from 'hono/html'
import type { Client, HistoryEntry } from 'perdure'
import { describeCase } from '../../actors/case-details.ts'
import type { CaseKind } from '../../actors/common/cases.ts'
import type { ProfileAnswers, SignalAnswer } from '../../actors/fraud/marks.ts'
import type { LeaveOut, OrderEvent, OrderItem } from '../../actors/order/events.ts'
import { type Facts, factOf } from '../../actors/order/facts.ts'
import { order, riskProfile, signalProfile } from '../definitions.ts'
import { isKey } from '../intake/fields.ts'
import { type Html, kindTitles, orderLink } from './layout.ts'
import { type OrderFile, readOrderFile } from './open-cases.ts'

interface Decision {
  readonly at: number
  /** Such as `Approved`. */
  readonly what: string
  /** Absent if no person or agent has made it. */
  readonly by?: string
  readonly note?: string
}

/** What the profiles said when the order was checked. They may have changed since. */
export interface RecordedAnswers {
  /** Absent for a guest. `at` is the time of the answer. */
  customer?: Pick<ProfileAnswers, 'mark'> & { readonly at: number }
  readonly signals: (SignalAnswer & { readonly name: string })[]
}

export interface OrderHistory {
  readonly items: readonly OrderItem[]
  /** Oldest first. */
  readonly decisions: readonly Decision[]
  /** The carriers' reports that came after the order's end. */
  readonly facts: Facts
  readonly answers: RecordedAnswers
  /** The first time that a reviewer has left the order out of a rejection in bulk. */
  readonly leftOut?: LeaveOut | undefined
}

/** Its `facts` also have those of the order itself. */
export interface FullFile extends OrderFile, OrderHistory {}

const noHistory: OrderHistory = { items: [], decisions: [], facts: {}, answers: { signals: [] } }

export async function readOrderHistory(client: Client, orderId: string): Promise<OrderHistory> {
  let items: readonly OrderItem[] | undefined
  let leftOut: LeaveOut | undefined
  const decisions: Decision[] = []
  const facts: Record<string, number> = {}
  const answers: RecordedAnswers = { signals: [] }
  for await (const entry of client.actor(order, orderId).history()) {
    const { at, command, outcome } = entry
    addAnswer(answers, entry)
    if (!('event' in command)) continue
    const event = command.event as OrderEvent
    // An order that has ended handles no report of a carrier, so such a report is only in its history.
    if (outcome === 'unhandled' && (event.type === 'HANDED_TO_CARRIER' || event.type === 'DELIVERED'))
      facts[factOf(event)] ??= event.at ?? at
    if (event.type === 'LEAVE_OUT') {
      leftOut ??= event
      decisions.push({ at, what: 'Left out of a rejection in bulk', by: event.by, note: event.note })
    }
    if (outcome !== 'applied') continue
    if (event.type === 'PURCHASED') items ??= event.items
    const decision = decisionIn(event)
    if (decision) decisions.push({ at, ...decision })
  }
  return { items: items ?? [], decisions, facts, answers, leftOut }
}

export async function addHistory(client: Client, file: OrderFile): Promise<FullFile> {
  const history = file.order ? await readOrderHistory(client, file.orderId) : noHistory
  const facts = { ...history.facts, ...file.order?.context.facts }
  const decisions = [...history.decisions]
  // Two kinds of decision are not events in the order's history. A review that has timed out is answered by `clock`,
  // and the after-sale actor keeps its closed cases in its context.
  const { review, at = 0 } = file.order?.context ?? {}
  if (review?.answer?.by === 'clock') decisions.push({ at, what: 'Rejected, since nobody answered in time' })
  for (const { closed, ...one } of file.afterSale?.cases ?? []) {
    if (!closed) continue
    const what = describeClosing(one.id, describeCase(one, file.afterSale).title)
    decisions.push({ ...closed, what: closed.by ? what : `${what} by itself` })
  }
  return { ...file, ...history, decisions: decisions.sort((a, b) => a.at - b.at), facts }
}

/** Whether the order has this very decision: the same answer by the same reviewer, with the same note. */
export function hasDecision({ decisions, afterSale }: FullFile, event: OrderEvent): boolean {
  if (event.type === 'CLOSE_CASE') {
    const closed = afterSale?.cases.find(({ id }) => id === event.case)?.closed
    if (closed) return closed.by === event.by && closed.note === event.note
  }
  return decisions.some(({ at: _, ...decision }) => isDeepStrictEqual(decision, decisionIn(event)))
}

/** Such as `mug and 2 more`. Coupons do not count. Undefined if the shop has listed no items. */
export function describeItems(items: readonly OrderItem[]): Html | undefined {
  const [first, ...others] = items.filter(({ price }) => price >= 0)
  if (!first?.sku) return undefined
  return html`<bdi>${first.sku}</bdi>${others.length > 0 && ` and ${others.length} more`}`
}

/** If the entry is the answer of a customer's or a signal's profile, adds that answer to `answers`. */
function addAnswer(answers: RecordedAnswers, { at, command, outcome }: HistoryEntry): void {
  if (outcome !== 'applied' || command.kind !== 'result' || command.outcome.status !== 'done') return
  const { output } = command.outcome
  // The sender is a profile's address. A signal's profile has the key `<name of the signal>.<hash>`.
  const [type, encodedKey = ''] = command.sender?.split('/') ?? []
  if (type === riskProfile.type) answers.customer = { mark: (output as ProfileAnswers | undefined)?.mark, at }
  if (type === signalProfile.type) {
    const [name = ''] = decodeURIComponent(encodedKey).split('.')
    answers.signals.push({ ...(output as SignalAnswer), name })
  }
}

export function decisionText({ what, by, note }: Decision): Html {
  return html`<strong>${what}</strong>${by && html` by <bdi>${by}</bdi>`}${note && html`<q>${note}</q>`}`
}

/** Returns the line that confirms the latest decision on the order that a reviewer has just answered. */
export async function readAnswerNotice(client: Client, orderId = ''): Promise<Html | undefined> {
  if (!isKey(orderId)) return undefined
  const { decisions } = await addHistory(client, await readOrderFile(client, orderId))
  const decision = decisions.findLast(({ by }) => by !== undefined)
  return decision && html`<p role="status">Order ${orderLink(orderId)}: ${decisionText(decision)}</p>`
}

function decisionIn(event: OrderEvent): Omit<Decision, 'at'> | undefined {
  switch (event.type) {
    case 'APPROVE':
      return { what: 'Approved', by: event.by, note: event.note }
    case 'REFUSE':
      return { what: 'Refused', by: event.by, note: event.reason }
    case 'CANCEL':
      return event.reviewer ? { what: 'Canceled', by: event.reviewer, note: event.note } : undefined
    case 'RETRY_UNDO':
      return { what: 'Cancellation tried again', by: event.by, note: event.note }
    case 'SETTLED_BY_HAND':
      return { what: 'Cancellation settled manually', by: event.by, note: event.note }
    case 'CLOSE_CASE':
      return { what: describeClosing(event.case), by: event.by, note: event.note }
    default:
      return undefined
  }
}

/** A case's id begins with its kind, as in `chargeback:cb-1`. */
const describeClosing = (caseId: string, title?: string): string =>
  `Case “${title ?? kindTitles[caseId.split(':')[0] as CaseKind]}” closed`
