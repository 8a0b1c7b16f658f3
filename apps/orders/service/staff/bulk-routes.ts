/** `/reviews/bulk` shows and takes the form that rejects several orders. `/reviews/accepted` lists the other orders. */
import type { Context, Hono } from 'hono'
import { HTTPException } from 'hono/http-exception'
import type { Client } from 'perdure'
import { order } from '../definitions.ts'
import { messageBytesMax } from '../intake/decode.ts'
import { isKey } from '../intake/fields.ts'
import { acceptedPage, readAcceptedPage } from './accepted-orders.ts'
import { bulkSubjectsOf, readWaitingPage } from './bulk-orders.ts'
import { bulkPage, bulkPath } from './bulk-page.ts'
import { streamProgress } from './bulk-progress.ts'
import { type BulkResult, readSubmission, rejectSelected } from './bulk-rejection.ts'
import { formOf } from './forms.ts'
import type { Visit } from './layout.ts'
import type { Links } from './links.ts'
import { isOfOnePerson, type SignalSubject } from './marks.ts'
import { Pace } from './pace.ts'
import { readCursor, type SignalView } from './paging.ts'
import type { WithReviewer } from './sessions.ts'
import { isNewlyShared, newlySharedNotice } from './shown-sharing.ts'

/** The form names each order twice: in its checkbox, and in a hidden field. */
const formBytesMax = 2 * messageBytesMax

export function addBulkRoutes(
  app: Hono<WithReviewer>,
  client: Client,
  links: Links,
  visitOf: (c: Context<WithReviewer>, notice?: string) => Visit,
): void {
  const pace = new Pace()

  app.get('/accepted', async c => {
    const view = readView(c)
    const accepted = await readAcceptedPage(client, await readSubject(client, view), view.after)
    return c.html(acceptedPage(visitOf(c), view, accepted))
  })

  app.get('/bulk', async c => {
    const view = readView(c)
    const waiting = await readWaitingPage(client, await readSubject(client, view), view.after)
    return c.html(bulkPage(visitOf(c), view, waiting, { result: readResult(c) }, links))
  })

  app.post('/bulk', async c => {
    const form = await formOf(c, formBytesMax)
    const view = readView(c)
    // The reviewer goes on behind this page, since they have seen the orders that remain on it.
    const nextPath = bulkPath({ ...view, after: readCursor(form('end')) })
    const subject = await readSubject(client, view)
    try {
      const submission = readSubmission(c.var.reviewer, subject, form)
      // Strangers may always share any other signal, and its form has said so.
      if (isOfOnePerson(subject)) {
        const { sharing } = await readWaitingPage(client, subject, view.after)
        if (sharing && isNewlyShared(form, sharing))
          throw new HTTPException(409, { message: newlySharedNotice(sharing) })
      }
      const reject = async (onProgress?: (done: number) => void) =>
        addResult(nextPath, await rejectSelected(client, pace, submission, onProgress))
      // A program gets no page of progress, so that the status tells it whether the form has failed.
      if (!c.req.header('accept')?.includes('text/html')) return c.redirect(await reject(), 303)
      return streamProgress(c, visitOf(c), submission.selected.length, reject)
    } catch (error) {
      if (!(error instanceof HTTPException)) throw error
      const waiting = await readWaitingPage(client, subject, view.after)
      return c.html(bulkPage(visitOf(c, error.message), view, waiting, { failed: form }, links), error.status)
    }
  })
}

function readView(c: Context): SignalView {
  const { id = '', signal = '', after } = c.req.query()
  return { id, signal, after: readCursor(after) }
}

async function readSubject(client: Client, { id, signal }: SignalView): Promise<SignalSubject> {
  const snapshot = isKey(id) ? await client.actor(order, id).getSnapshot() : undefined
  const subject = bulkSubjectsOf(snapshot?.context.purchase).find(one => one.signal === signal)
  if (subject === undefined)
    throw new HTTPException(404, { message: 'There is no order with such a signal.' })
  return subject
}

function addResult(path: string, { rejected, left, skipped, allowed, lost }: BulkResult): string {
  return `${path}&rejected=${rejected}&left=${left}&skipped=${skipped}&allowed=${allowed}&lost=${lost}`
}

/** Reads the counts that `addResult` has put into the URL. */
function readResult(c: Context): BulkResult | undefined {
  const { rejected = '', left = '', skipped = '0', allowed = '0', lost = '0' } = c.req.query()
  if (![rejected, left, skipped, allowed, lost].every(text => /^\d{1,4}$/.test(text))) return undefined
  return {
    rejected: Number(rejected),
    left: Number(left),
    skipped: Number(skipped),
    allowed: Number(allowed),
    lost: Number(lost),
  }
}
