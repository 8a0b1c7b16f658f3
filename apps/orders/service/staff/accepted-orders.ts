/**
 * Finds and shows the recent orders with a signal that were accepted. A rule that counts orders lets a bot's first ones
 * pass, and those are charged and shipped unless a reviewer cancels them.
 */
import { html } from 'hono/html'
import type { Client } from 'perdure'
import { dayMs } from '../../actors/common/time.ts'
import { signalPrefix } from '../../actors/order/options.ts'
import { order } from '../definitions.ts'
import { requestApi } from '../http/api.ts'
import { findWithKnownCardOrEmail, type ListedOrder, mayBeAccepted, wasAccepted } from './cautions.ts'
import { addHistory, describeItems, type FullFile } from './history.ts'
import { amountText, type Html, orderLink, orderPath, page, table, timeText, type Visit } from './layout.ts'
import { type SignalSubject, subjectInWords } from './marks.ts'
import { readOrderFile } from './open-cases.ts'
import { type SignalView, signalViewQuery } from './paging.ts'
import { stateInWords } from './states.ts'

const recentDays = 30
const pageSize = 100
const rowsPerRequest = 1_000

interface Row extends ListedOrder {
  readonly id: string
  readonly key: string
  readonly startedAt: number
}

interface AcceptedOrder extends FullFile {
  readonly isReturning: boolean
}

interface AcceptedPage {
  readonly subject: SignalSubject
  /** Newest first. */
  readonly orders: readonly AcceptedOrder[]
  /** The cursor of the next page; undefined on the last page. */
  readonly next: string | undefined
}

export const acceptedPath = (view: SignalView): string => `/reviews/accepted?${signalViewQuery(view)}`

const cursorOf = ({ id, startedAt }: Row): string => `${id},${startedAt}`

export async function readAcceptedPage(
  client: Client,
  subject: SignalSubject,
  after: string | undefined,
): Promise<AcceptedPage> {
  const { files, next } = await readAcceptedFiles(client, subject, after)
  const returning = await findWithKnownCardOrEmail(
    client,
    files.map(file => file.purchase!),
  )
  const orders = files.map(file => ({ ...file, isReturning: returning.has(file.purchase!) }))
  return { subject, orders, next }
}

async function readAcceptedFiles(
  client: Client,
  subject: SignalSubject,
  after: string | undefined,
): Promise<{ files: FullFile[]; next: string | undefined }> {
  const files: FullFile[] = []
  let end: string | undefined
  for await (const row of listRecent(client, subject, after)) {
    if (!mayBeAccepted(row)) continue
    const file = await readOrderFile(client, row.key)
    if (!file.order || !wasAccepted(file.order.context)) continue
    if (files.length === pageSize) return { files, next: end }
    files.push(await addHistory(client, file))
    end = cursorOf(row)
  }
  return { files, next: undefined }
}

/** Asks the HTTP API, since `client.list` takes no cursor. */
async function* listRecent(
  client: Client,
  { signal, hash }: SignalSubject,
  after: string | undefined,
): AsyncGenerator<Row> {
  const search = new URLSearchParams({
    type: order.type,
    where: JSON.stringify({ [signalPrefix + signal]: hash }),
    order: 'newest',
    newerThanMs: String(recentDays * dayMs),
    limit: String(rowsPerRequest),
    ...(after && { after }),
  })
  for (;;) {
    const { actors } = await requestApi<{ actors: Row[] }>(client, 'staff', `/actors?${search}`)
    if (actors.length === 0) return
    yield* actors
    search.set('after', cursorOf(actors.at(-1)!))
  }
}

/** The links from an order's page, one for each of its signals. */
export function acceptedLinks(orderId: string, subjects: readonly SignalSubject[]): Html | undefined {
  if (subjects.length === 0) return undefined
  const links = subjects.map(
    (subject, index) =>
      html`${index > 0 && ', '}<a href="${acceptedPath({ id: orderId, signal: subject.signal })}">${subjectInWords(subject)}</a>`,
  )
  return html`<p>See all recent accepted orders with the same ${links}.</p>`
}

export function acceptedPage(visit: Visit, view: SignalView, { subject, orders, next }: AcceptedPage): Html {
  const signal = subjectInWords(subject)
  // The link opens another tab, so that the reviewer keeps their place in this list.
  const rows = orders.map(file => [
    html`<a href="${orderPath(file.orderId)}" target="_blank"><bdi>${file.orderId}</bdi></a><small>${timeText(file.purchase!.at)}</small>`,
    html`${file.purchase!.intake?.isGuest ? 'A guest' : html`<bdi>${file.purchase!.customer}</bdi>`}
${file.isReturning && html`<small>Has bought before with this card or email address</small>`}`,
    describeItems(file.items),
    amountText(file.purchase!.amount, file.purchase!.currency),
    stateInWords(file),
  ])
  return page(
    `Accepted orders with the same ${signal}`,
    visit,
    html`<p>These orders of the last ${recentDays} days have the ${signal} of order ${orderLink(view.id)}, and were accepted.
Real customers may be among them. To cancel an order, open it.</p>
<section>${table(['Order', 'Customer', 'Item', 'Amount', 'State'], rows) ?? 'There are none.'}</section>
${next && html`<nav aria-label="Pages"><a href="${acceptedPath({ ...view, after: next })}" rel="next">Next page</a></nav>`}`,
  )
}
