/** `/reviews/bulk`: shows and takes the form that rejects several orders. */
import type { Context, Hono } from 'hono'
import { HTTPException } from 'hono/http-exception'
import type { Client } from 'perdure'
import { order } from '../definitions.js'
import { isKey } from '../intake/fields.js'
import { bulkSubjectsOf, readWaitingPage } from './bulk-orders.js'
import { type BulkView, bulkPage, bulkPath } from './bulk-page.js'
import { type BulkResult, rejectSelected } from './bulk-rejection.js'
import { formOf } from './forms.js'
import type { Visit } from './layout.js'
import type { SignalSubject } from './marks.js'
import { readCursor } from './paging.js'
import type { WithReviewer } from './sessions.js'

export function addBulkRoutes(
  app: Hono<WithReviewer>,
  client: Client,
  visitOf: (c: Context<WithReviewer>, notice?: string) => Visit,
): void {
  app.get('/bulk', async c => {
    const view = readView(c)
    const waiting = await readWaitingPage(client, await readSubject(client, view), view.after)
    return c.html(bulkPage(visitOf(c), view, waiting, { result: readResult(c) }))
  })

  app.post('/bulk', async c => {
    const form = await formOf(c)
    const view = readView(c)
    const end = readCursor(form('end'))
    const subject = await readSubject(client, view)
    try {
      const { rejected, left } = await rejectSelected(client, c.var.reviewer, subject, form)
      // The reviewer goes on behind this page. Otherwise the orders that they have left out would be selected again.
      return c.redirect(`${bulkPath({ ...view, after: end })}&rejected=${rejected}&left=${left}`, 303)
    } catch (error) {
      if (!(error instanceof HTTPException)) throw error
      const waiting = await readWaitingPage(client, subject, view.after)
      return c.html(bulkPage(visitOf(c, error.message), view, waiting, { failed: form }), error.status)
    }
  })
}

function readView(c: Context): BulkView {
  const { id = '', signal = '', after } = c.req.query()
  return { id, signal, after: readCursor(after) }
}

async function readSubject(client: Client, { id, signal }: BulkView): Promise<SignalSubject> {
  const snapshot = isKey(id) ? await client.actor(order, id).getSnapshot() : undefined
  const subject = bulkSubjectsOf(snapshot?.context.purchase).find(one => one.signal === signal)
  if (subject === undefined)
    throw new HTTPException(404, { message: 'There is no order with such a signal.' })
  return subject
}

/** Reads the counts that the redirect after a form has put into the URL. */
function readResult(c: Context): BulkResult | undefined {
  const { rejected = '', left = '' } = c.req.query()
  const areCounts = [rejected, left].every(text => /^\d{1,4}$/.test(text))
  return areCounts ? { rejected: Number(rejected), left: Number(left) } : undefined
}
