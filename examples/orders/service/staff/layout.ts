/** What the staff's pages share. They have no scripts, and `html` escapes every value. */
import { hash } from 'node:crypto'
import { html, raw } from 'hono/html'
import type { CaseKind } from '../../actors/cases.js'

export type Html = ReturnType<typeof html>

/** Who reads a page, and what it tells them first. */
export interface Visit {
  /** Undefined before signing in, and where the service has no tokens. */
  readonly signedIn?: string | undefined
  readonly notice?: string | undefined
}

const style = `
:root { color-scheme: light dark; font: 16px/1.5 system-ui, sans-serif }
body { max-width: 62rem; margin: 0 auto; padding: 1rem; overflow-wrap: anywhere }
header, nav, .row { display: flex; flex-wrap: wrap; gap: .5rem 1rem; align-items: center }
header { justify-content: space-between }
h2 { margin: 1.5rem 0 .5rem; font-size: 1.15rem }
.wide { overflow-x: auto }
table { width: 100%; min-width: 36rem; overflow-wrap: break-word; margin-top: .75rem; border-collapse: collapse }
th, td { padding: .35rem .75rem .35rem 0; border-bottom: 1px solid #8885; text-align: left; vertical-align: top }
section, [role=status] { margin: 1rem 0; padding: .75rem 1rem; border: 1px solid #8888; border-radius: .4rem }
section h2 { margin-top: 0 }
section form { margin-top: .5rem }
input, button { padding: .35rem .75rem; font: inherit }
label { display: flex; flex: 0 1 32rem; gap: .5rem; align-items: center; white-space: nowrap }
label input { flex: 1; width: 8rem }
[role=status] { background: #fc03 }
[aria-current] { font-weight: bold }`

export const pageHeaders = {
  'content-security-policy': `default-src 'none'; style-src 'sha256-${hash('sha256', style, 'base64')}'; form-action 'self'; frame-ancestors 'none'`,
  'referrer-policy': 'same-origin',
  'cache-control': 'no-store',
}

export const kindTitles: Readonly<Record<CaseKind, string>> = {
  review: 'Doubtful order',
  unresolved: 'Failed cancellation',
  notShipped: 'Not shipped in time',
  partCancel: 'Cancellation of one shipment',
  shippedUnpaid: 'Shipped, then refunded',
  chargeback: 'Chargeback',
  refundedTwice: 'Refunded and charged back',
  reversal: 'Chargeback reversed',
  unpaidRefund: 'Refund not paid',
  unmatched: 'No charge found',
  gatewayRefund: 'Refund at the gateway',
  refundedUnshipped: 'Refunded, but not canceled',
  unclearRefund: 'Refund may be wrong',
  unreleased: 'Payment not released',
}

export function page(title: string, { signedIn, notice }: Visit, body: Html): Html {
  return html`<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${title}</title>
<style>${raw(style)}</style>
<header>
  <a href="/reviews">All open cases</a>
  ${signedIn && html`<form method="post" action="/reviews/sign-out">${signedIn} <button>Sign out</button></form>`}
</header>
<main>
  <h1>${title}</h1>
  ${notice && html`<p role="status">${notice}</p>`}
  ${body}
</main>
</html>`
}

/** Nothing if there are no rows. */
export function table(columns: readonly string[], rows: readonly (readonly unknown[])[]): Html | undefined {
  if (rows.length === 0) return undefined
  return html`<div class="wide" tabindex="0"><table>
  <tr>${columns.map(name => html`<th>${name}</th>`)}</tr>
  ${rows.map(cells => html`<tr>${cells.map(cell => html`<td>${cell}</td>`)}</tr>`)}
</table></div>`
}

export const orderPath = (orderId: string): string => `/reviews/order?${new URLSearchParams({ id: orderId })}`

export const orderLink = (orderId: string): Html => html`<a href="${orderPath(orderId)}">${orderId}</a>`

const amounts = new Intl.NumberFormat('en', { minimumFractionDigits: 2 })

export const amountText = (amount: number | undefined, currency = ''): string =>
  amount === undefined ? '' : `${amounts.format(amount)} ${currency}`.trim()

export const timeText = (at: number): string =>
  `${new Date(at).toISOString().slice(0, 16).replace('T', ' ')} UTC`

export function waitText(since: number): string {
  const minutes = Math.max(0, Math.floor((Date.now() - since) / 60_000))
  if (minutes < 120) return `${minutes} min`
  return minutes < 2_880 ? `${Math.floor(minutes / 60)} hours` : `${Math.floor(minutes / 1_440)} days`
}
