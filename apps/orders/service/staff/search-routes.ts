/** `/reviews/search` takes the form of a search, and shows the results. */
import type { Context, Hono } from 'hono'
import { HTTPException } from 'hono/http-exception'
import type { Client } from 'perdure'
import { isKey } from '../intake/fields.ts'
import type { Settings } from '../settings.ts'
import { searchPage } from './findings.ts'
import { type Form, formOf } from './forms.ts'
import { readAnswerNotice } from './history.ts'
import type { Visit } from './layout.ts'
import { parseSignalKey, type Subject } from './marks.ts'
import { SearchAddresses, searchPath } from './places.ts'
import { StaffSearch } from './search.ts'
import type { WithReviewer } from './sessions.ts'

/** What a reviewer has typed, or the subject of a mark whose button they have pressed. */
type Search = { readonly text: string } | Subject

export function addSearchRoutes(
  app: Hono<WithReviewer>,
  client: Client,
  settings: Settings,
  visitOf: (c: Context<WithReviewer>) => Visit,
): void {
  const staffSearch = new StaffSearch(client, settings.SIGNAL_KEY)
  const addresses = new SearchAddresses(settings)

  async function show(c: Context<WithReviewer>, search: Search, path?: string) {
    const text = 'text' in search ? search.text : undefined
    const findings = await ('text' in search
      ? staffSearch.findText(search.text)
      : staffSearch.findSubject(search))
    const answer = await readAnswerNotice(client, c.req.query('answered'))
    return c.html(searchPage(visitOf(c), findings, { text, path, answer }))
  }

  app.get('/search', async c => {
    const token = c.req.query('for')
    return token ? await show(c, addresses.read<Search>(token), searchPath(token)) : c.redirect('/reviews')
  })
  app.post('/search', async c => {
    const form = await formOf(c)
    const search = form.names.includes('text') ? { text: form('text').slice(0, 1_000) } : subjectIn(form)
    // A program has no history to go back in, and gets the results at once.
    const isBrowser = c.req.header('accept')?.includes('text/html')
    return isBrowser ? c.redirect(addresses.pathOf(search), 303) : await show(c, search)
  })
}

/** Reads the form in the row of a mark. */
export function subjectIn(form: Form): Subject {
  if (isKey(form('customer'))) return { customer: form('customer') }
  if (/^\w{1,32}\.[\w-]{22}$/.test(form('signal'))) return parseSignalKey(form('signal'))
  throw new HTTPException(400, { message: 'Expected an order, a customer or a signal.' })
}
