/** The form that rejects the waiting orders of one IP address, card or email address, and the links to that form. */
import { html } from 'hono/html'
import { roundToCents } from '../../actors/common/money.js'
import type { WaitingCount, WaitingOrder, WaitingPage } from './bulk-orders.js'
import { type BulkResult, orderFieldPrefix, selectedOrderIds } from './bulk-rejection.js'
import { daysField, type Form, noteField } from './forms.js'
import {
  amountText,
  countText,
  type Html,
  orderLink,
  orderPath,
  page,
  section,
  timeText,
  type Visit,
} from './layout.js'
import { isOfOnePerson, subjectInWords } from './marks.js'
import { mainReason } from './risk.js'

/** Names the form by an order and the name of one of its signals, so that no signal's value is in a URL. */
export interface BulkView {
  readonly id: string
  readonly signal: string
  /** The cursor of the page. The first page has none. */
  readonly after?: string | undefined
}

/** What the reviewer has just done. */
export interface LastSubmission {
  /** The result of the previous page's form. */
  readonly result?: BulkResult | undefined
  /** This page's form, if it has failed. The page is then shown again with the reviewer's own selection. */
  readonly failed?: Form
}

const cautionWords = { returningCustomer: 'Returning customer', largeAmount: 'Large amount' }

export function bulkPath({ id, signal, after }: BulkView): string {
  return `/reviews/bulk?${new URLSearchParams({ id, signal, ...(after && { after }) })}`
}

const ordersText = (count: number): string => `${countText(count)} ${count === 1 ? 'order' : 'orders'}`

/** The section of an order's page that leads to the form. */
export function othersWaitingSection(orderId: string, counts: readonly WaitingCount[]): Html | undefined {
  if (counts.length === 0) return undefined
  const items = counts.map(
    ({
      subject,
      count,
    }) => html`<li><strong>${ordersText(count)}</strong> with the same ${subjectInWords(subject)}.
  <a href="${bulkPath({ id: orderId, signal: subject.signal })}">See and reject them together</a></li>`,
  )
  return section('Other orders that wait for a review', html`<ul>${items}</ul>`)
}

export function bulkPage(visit: Visit, view: BulkView, waiting: WaitingPage, last: LastSubmission): Html {
  const { subject, total, orders, end, hasMore, block } = waiting
  const signal = subjectInWords(subject)
  const isAtEnd = view.after !== undefined && total > 0 && !hasMore
  const pageLinks = [
    view.after && total > 0 && html`<a href="${bulkPath({ ...view, after: undefined })}">First page</a>`,
    hasMore &&
      html`<a href="${bulkPath({ ...view, after: end })}" rel="next">Next page, without rejecting</a>`,
  ].filter(Boolean)
  return page(
    `Reject orders with the same ${signal}`,
    visit,
    html`${last.result && resultText(last.result)}
<p>Waiting for a review with the ${signal} of order ${orderLink(view.id)}: <strong>${ordersText(total)}</strong>.
${block && html`This ${signal} is blocked until <time>${timeText(block.until)}</time>.`}</p>
${orders.length > 0 ? bulkForm(view, waiting, last.failed) : isAtEnd && html`<p>You have reached the end. The orders that still wait are on earlier pages.</p>`}
${pageLinks.length > 0 && html`<nav aria-label="Pages">${pageLinks}</nav>`}`,
  )
}

function resultText({ rejected, left }: BulkResult): Html {
  return html`<p role="status">You have rejected ${ordersText(rejected)}.
${left > 0 && `The form has left ${ordersText(left)} alone, which someone had decided or canceled meanwhile.`}</p>`
}

/** The form has the blocks of an order's page: evidence, answers and details. */
function bulkForm(view: BulkView, waiting: WaitingPage, failed: Form | undefined): Html {
  const { subject, orders, end, hasMore } = waiting
  const ownSelection = failed && new Set(selectedOrderIds(failed))
  const isSelected = (one: WaitingOrder) => ownSelection?.has(one.orderId) ?? one.caution === undefined
  const selected = orders.filter(isSelected)
  const unselected = orders.filter(one => !isSelected(one))
  const refunds = selected.filter(one => one.needsPlatformRefund).length
  const list = (title: string, shown: readonly WaitingOrder[]) =>
    shown.length > 0 &&
    section(
      `${title}: ${describeOrders(shown)}`,
      html`${shown.map(one => orderCheckbox(one, isSelected(one)))}`,
    )

  // A disabled first button keeps Enter in a field from sending the form.
  return html`<form class="stack beside" method="post" action="${bulkPath(view)}">
  <button disabled hidden></button>
  <input type="hidden" name="shownAt" value="${Date.now()}">
  <input type="hidden" name="end" value="${end}">
  <div class="stack">
    <section>
      <h2>This form shows ${describeOrders(orders)}</h2>
      <p>Clear the checkbox of each order that you want to leave out. ${hasMore && 'Further orders follow in the next form.'}</p>
      ${!isOfOnePerson(subject) && html`<p>Strangers can share an IP address, so returning customers and large amounts begin unselected.</p>`}
    </section>
    ${list('Unselected at first', unselected)}
  </div>
  <div class="stack answers"><section class="case">
    ${noteField('Why do you reject these orders?', failed?.('note'))}
    ${blockFields(waiting, failed)}
    ${orders.some(one => one.needsPlatformRefund) && refundWarning(refunds)}
    <div class="row"><button>Reject the selected orders</button></div>
  </section></div>
  <div class="stack">${list('Selected at first', selected)}</div>
</form>`
}

/** Such as `2 orders for 9.80 EUR`. Each currency has a sum of its own. */
function describeOrders(orders: readonly WaitingOrder[]): string {
  const sums = new Map<string | undefined, number>()
  for (const { purchase } of orders)
    sums.set(purchase.currency, (sums.get(purchase.currency) ?? 0) + purchase.amount)
  const amounts = [...sums].map(([currency, sum]) => amountText(roundToCents(sum), currency))
  return `${ordersText(orders.length)} for ${amounts.join(' and ')}`
}

/** The link opens another tab, so that the reviewer's selection stays. */
function orderCheckbox(waiting: WaitingOrder, isSelected: boolean): Html {
  const { orderId, purchase, verdict, caution, needsPlatformRefund } = waiting
  const details = [
    purchase.intake?.isGuest ? 'A guest' : html`<bdi>${purchase.customer}</bdi>`,
    timeText(purchase.at),
    needsPlatformRefund && 'Paid',
    mainReason(verdict),
  ].filter(Boolean)
  return html`<label class="row mark"><input type="checkbox" name="${orderFieldPrefix + orderId}" ${isSelected && 'checked'}>
  <span><a href="${orderPath(orderId)}" target="_blank"><bdi>${orderId}</bdi></a> · ${amountText(purchase.amount, purchase.currency)}
  ${caution && html`· <strong>${cautionWords[caution]}</strong>`}
  <small>${details.map((detail, index) => html`${index > 0 && ' · '}${detail}`)}</small></span></label>`
}

function blockFields({ subject, block }: WaitingPage, failed: Form | undefined): Html | undefined {
  if (block) return undefined
  const signal = subjectInWords(subject)
  const effect = isOfOnePerson(subject)
    ? `Further orders with a blocked ${signal} are rejected.`
    : `A blocked ${signal} only sends further orders to a review. It does not reject them.`
  return html`<label class="row mark"><input type="checkbox" name="block" ${failed?.('block') && 'checked'}>
  <span>Also block this ${signal}<small>${effect}</small></span></label>
${daysField('block', 'Days of the block', failed?.('days'))}`
}

function refundWarning(refunds: number): Html {
  return html`<p><strong>Each rejection of a paid order opens a case for its refund at the shop’s platform.</strong>
The orders that are selected at first open ${countText(refunds)} of these cases. A case stays open until the shop reports
the refund, or you close it.</p>`
}
