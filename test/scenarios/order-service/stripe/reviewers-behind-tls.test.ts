/** In Chromium, a reviewer signs in behind a proxy with TLS, and answers the cases that Stripe's events have opened. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { request } from 'node:http'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { launchBrowser, Tab } from '#test/support/console/tab.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { certificatesIn } from '#test/support/nats/certificates.ts'
import { lacks } from '#test/support/programs.ts'
import { Checkout, Shop } from './shop.ts'

const KIM = 'kim-has-a-long-secret'

/** Like nginx by default, it replaces the header `Host`, and says nothing of TLS. Returns its address. */
async function startProxy(t: TestContext, target: string): Promise<string> {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const { cert, key } = (await certificatesIn(path)).server
  const proxy = createServer({ cert: readFileSync(cert), key: readFileSync(key) }, (incoming, outgoing) => {
    const headers = { ...incoming.headers, host: new URL(target).host }
    const forwarded = request(target + incoming.url, { method: incoming.method, headers }, response =>
      response.pipe(outgoing.writeHead(response.statusCode!, response.headers)),
    )
    incoming.pipe(forwarded.on('error', () => outgoing.destroy()))
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  t.after(() => proxy.close().closeAllConnections())
  return `https://127.0.0.1:${(proxy.address() as AddressInfo).port}`
}

test("Stripe's cases behind a proxy with TLS", { skip: await lacks('openssl') }, async t => {
  await using shop = new Shop()
  await shop.open({ REVIEWER_TOKENS: `kim:${KIM}` })
  const { stripe } = shop
  const url = await startProxy(t, shop.service.url)
  await using browser = await launchBrowser()
  // The browser does not know the test's own certificate authority.
  const context = await browser.newContext({ ignoreHTTPSErrors: true })
  const open = (t: TestContext, path: string) => Tab.open(t, context, `${url}/reviews${path}`)

  async function buy(id: string): Promise<Checkout> {
    const order = new Checkout(shop, id, { total: 120 })
    await order.buy()
    await order.send('DELIVERED')
    return order
  }

  const [warned, asked, disputed, bounced] = await Promise.all([
    buy('warned'),
    buy('asked'),
    buy('disputed'),
    buy('bounced'),
  ])
  stripe.warnOfFraud(warned.intent)
  stripe.dispute(asked.intent, 'warning_needs_response')
  const dispute = stripe.dispute(disputed.intent)
  await bounced.refund(30)
  stripe.failRefund(stripe.refundsOf(bounced.intent)[0]!)
  for (const order of [warned, asked, disputed, bounced]) {
    await order.reach('CASE_OPENED')
    await order.deliverEvents()
  }

  await t.test('the sign-in leads to the page that was asked for, and its cookie needs TLS', async t => {
    const tab = await open(t, '/order?id=disputed')
    await tab.fill('Token', KIM)
    await tab.click('Sign in')
    await tab.shows('Order disputed')
    assert.equal(tab.page.url(), `${url}/reviews/order?id=disputed`)
    const cookies = (await context.cookies()).map(({ name, secure, httpOnly }) => ({
      name,
      secure,
      httpOnly,
    }))
    assert.deepEqual(cookies, [{ name: 'reviewer', secure: true, httpOnly: true }])
  })

  for (const [order, title, amount] of [
    [warned, 'Early fraud warning', ''],
    [asked, 'Inquiry from the bank', ''],
    [disputed, 'Chargeback', '120.00 EUR'],
    [bounced, 'Refund not paid', '30.00 EUR'],
  ] as const)
    await t.test(`the case “${title}” has its payment and no wrong amount, and can be closed`, async t => {
      const tab = await open(t, '?sort=newest')
      const row = tab.page.getByRole('row', { name: order.id })
      assert.match(await row.innerText(), new RegExp(title))
      assert.equal(await row.locator('[data-column=Amount]').innerText(), amount)
      await tab.click(order.id)
      await tab.shows(`Order ${order.id}`)
      assert.equal(/Amount: (.*)/.exec(await tab.page.locator('.case').innerText())?.[1] ?? '', amount)
      const link = await tab.page.locator('.case').getByRole('link').getAttribute('href')
      assert.equal(link, `https://dashboard.stripe.com/test/payments/${order.intent.id}`)
      if (order === disputed) {
        await tab.shows(
          `Deadline: ${new Date(1_000 * dispute.evidence_details.due_by!).toISOString().slice(0, 10)}`,
        )
        await tab.check('stripe-dispute')
      }
      await tab.fill('Note', 'Done at Stripe')
      await tab.click('Close the case')
      await tab.shows('closed by kim')
      assert.equal(tab.page.url(), `${url}/reviews?sort=newest&answered=${order.id}`)
      await order.assertCases()
    })

  await t.test('a search and the sign-out stay on the proxy', async t => {
    const tab = await open(t, '')
    await tab.fill('Find orders', 'warned')
    await tab.click('Search')
    await tab.shows('You have searched for warned')
    await tab.click('Sign out')
    await tab.shows('Token')
    assert.deepEqual(await context.cookies(), [])
  })
})
