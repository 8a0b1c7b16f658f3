/** What the staff's pages share. They work without scripts, and `html` escapes every value. */
import { hash } from 'node:crypto'
import { html, raw } from 'hono/html'
import type { CaseKind } from '../../actors/common/cases.ts'
import { decimalsOf } from '../../input/currencies.ts'
import { style } from './style.ts'

export type Html = ReturnType<typeof html>

/** Who reads a page, and what it warns them of. */
export interface Visit {
  /** Undefined before signing in, and where the service has no tokens. */
  readonly signedIn?: string | undefined
  /** Whether the visitor may use the pages. */
  readonly isAdmitted?: boolean
  /** Why the visitor's form was refused. */
  readonly notice?: string | undefined
  /** The note of a refused form, if the page no longer has that form to show it in. */
  readonly unsavedNote?: string | undefined
}

/**
 * The page of a refused form is the response to a POST, and the browser may not store that page. This script makes its
 * entry in the history a GET, so that Back loads the present page instead of showing ERR_CACHE_MISS.
 */
const forgetPost = "history.replaceState(null, '', location.href)"

const policySourceOf = (inline: string): string => `'sha256-${hash('sha256', inline, 'base64')}'`

export const pageHeaders = {
  'content-security-policy': `default-src 'none'; style-src ${policySourceOf(style)}; script-src ${policySourceOf(forgetPost)}; form-action 'self'; frame-ancestors 'none'`,
  'referrer-policy': 'same-origin',
  'cache-control': 'no-store',
}

export const kindTitles: Readonly<Record<CaseKind, string>> = {
  review: 'Doubtful order',
  unresolved: 'Failed cancellation',
  notShipped: 'Not shipped in time',
  partCancel: 'Cancellation of one shipment',
  unknownShipment: 'Unknown shipment',
  shippedUnpaid: 'Shipped, then refunded',
  chargeback: 'Chargeback',
  gatewayNotice: 'Notice from Stripe',
  refundedTwice: 'Refunded and charged back',
  reversal: 'Chargeback reversed',
  unpaidRefund: 'Refund not paid',
  unmatched: 'No charge found',
  gatewayRefund: 'Refund at the gateway',
  refundedUnshipped: 'Refunded, but not canceled',
  unclearRefund: 'Refund may be wrong',
  platformRefund: 'Refund at the platform',
  unreleased: 'Payment not released',
}

/** The search is a POST, since a URL with an email address would be logged. */
const tools = html`<a href="/reviews/marks">Blocked and allowed</a>
<form class="row" role="search" method="post" action="/reviews/search">
  <input name="text" type="search" aria-label="Find orders" placeholder="Order, customer, email, card …"
    autocomplete="off" maxlength="1000" required>
  <button>Search</button>
</form>`

export function page(title: string, visit: Visit, body: Html): Html {
  return html`${pageStart(title, visit)}${body}${pageEnd}`
}

export function pageStart(title: string, { signedIn, isAdmitted, notice, unsavedNote }: Visit): Html {
  return html`<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${title}</title>
<style>${raw(style)}</style>
<header>
  <a href="/reviews">All open cases</a>
  ${isAdmitted && tools}
  ${signedIn && html`<form class="row" method="post" action="/reviews/sign-out">${signedIn} <button>Sign out</button></form>`}
</header>
<main>
  <h1>${title}</h1>
  ${notice && html`<p role="alert">${notice}</p><script>${raw(forgetPost)}</script>`}
  ${unsavedNote && html`<p>The note that you had typed: <q>${unsavedNote}</q></p>`}
`
}

export const pageEnd = html`
</main>
</html>`

/** Nothing if there is no body. */
export function section(title: string, body: Html | undefined): Html | undefined {
  return body && html`<section><h2>${title}</h2>${body}</section>`
}

/** Nothing if there are no rows. A column in which all cells are undefined is left out. */
export function table(columns: readonly string[], rows: readonly (readonly unknown[])[]): Html | undefined {
  if (rows.length === 0) return undefined
  const shown = [...columns.entries()].filter(([index]) => rows.some(row => row[index] !== undefined))
  const cellsOf = (row: readonly unknown[]) =>
    shown.map(([index, name]) => html`<td data-column="${name}"><div>${row[index]}</div></td>`)
  return html`<table>
  <thead><tr>${shown.map(([, name]) => html`<th>${name}</th>`)}</tr></thead>
  <tbody>${rows.map(row => html`<tr>${cellsOf(row)}</tr>`)}</tbody>
</table>`
}

/** @param from the path of the list or the search to which the reviewer returns after answering a case */
export function orderPath(orderId: string, from = '/reviews'): string {
  return `/reviews/order?${new URLSearchParams({ id: orderId, ...(from !== '/reviews' && { from }) })}`
}

export const orderLink = (orderId: string, from?: string): Html =>
  html`<a href="${orderPath(orderId, from)}">${orderId}</a>`

/** By the least number of decimals. A fraction that an amount has is shown even if its currency has none. */
const amountFormats = [0, 1, 2, 3].map(
  minimumFractionDigits => new Intl.NumberFormat('en', { minimumFractionDigits, signDisplay: 'negative' }),
)

export const amountText = (amount: number | undefined, currency = ''): string =>
  amount === undefined ? '' : `${amountFormats[decimalsOf(currency)]!.format(amount)} ${currency}`.trim()

export const countText = (count: number): string => count.toLocaleString('en')

export const timeText = (at: number): string =>
  `${new Date(at).toISOString().slice(0, 16).replace('T', ' ')} UTC`

export function waitText(since: number): string {
  const minutes = Math.max(0, Math.floor((Date.now() - since) / 60_000))
  if (minutes < 120) return `${minutes} min`
  return minutes < 2_880 ? `${Math.floor(minutes / 60)} hours` : `${Math.floor(minutes / 1_440)} days`
}
