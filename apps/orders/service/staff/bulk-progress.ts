/**
 * The page that a browser gets while its form rejects orders. The staff's pages work without scripts, so this page is
 * one response that grows, and the style hides each line of progress once the next has come.
 */
import type { Context } from 'hono'
import { html } from 'hono/html'
import { stream } from 'hono/streaming'
import { messageOf } from '../../actors/common/retries.ts'
import { countText, type Html, pageEnd, pageStart, type Visit } from './layout.ts'
import { rejectionsPerSecond } from './pace.ts'

/** @param work rejects the orders, and returns the path of the next page. It goes on if the reviewer leaves. */
export function streamProgress(
  c: Context,
  visit: Visit,
  total: number,
  work: (onProgress: (done: number) => void) => Promise<string>,
): Response {
  c.header('content-type', 'text/html; charset=UTF-8')
  // Otherwise nginx holds the page back until it is complete.
  c.header('x-accel-buffering', 'no')
  return stream(c, async body => {
    // Each part is queued in its order. The rejections do not wait for a slow browser.
    const write = (part: Html) => body.write(String(part))
    const showProgress = (done: number) => {
      if (done % rejectionsPerSecond === 0 || done === total) void write(progressLine(done, total))
    }
    void write(html`${pageStart('Rejecting orders', visit)}
<p>The service rejects up to ${rejectionsPerSecond} orders a second, so that the payment gateway keeps serving your customers.
If the count stops, reload this page to send the form again. No order is rejected twice.</p>`)
    showProgress(0)
    try {
      const path = await work(showProgress)
      await write(
        html`<meta http-equiv="refresh" content="0; url=${path}"><p><a href="${path}">Continue</a></p>${pageEnd}`,
      )
    } catch (error) {
      await write(
        html`<p role="alert">${messageOf(error)}</p><p>To send the form again, reload this page.</p>${pageEnd}`,
      )
    }
  })
}

function progressLine(done: number, total: number): Html {
  return html`<label class="progress">${countText(done)} of ${countText(total)} done
<progress value="${done}" max="${total}"></progress></label>`
}
