/** An operator's tasks in the view Problems. */

import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import type { BaseClient } from '#runtime/api/client/base-client.ts'
import { consoleHandler } from '#runtime/api/http/console-handler.ts'
import { httpHandler } from '#runtime/api/http/handler.ts'
import type { Permission } from '#runtime/index.ts'
import { type Fixture, serve } from '#test/support/console/fixture.ts'
import { Tab } from '#test/support/console/tab.ts'
import { until } from '#test/support/until.ts'

const named = (name: string, message: string) => Object.assign(new Error(message), { name })
const groupOf = (tab: Tab, text: string) => tab.page.getByRole('listitem').filter({ hasText: text })

export async function problemTasks(t: TestContext, fixture: Fixture): Promise<void> {
  const { runtime, order, shipment, failures } = fixture

  await t.test('see why many orders cannot be charged, and retry them all', async t => {
    const keys = Array.from({ length: 12 }, (_, at) => `bank-${at}`)
    const tab = await fixture.open(t)
    await tab.shows('GatewayError')
    // The page is open already, and learns of them by itself.
    await fixture.failingOrders('bank', keys, named('BankOffline', 'the bank has not answered for 30 s'))
    const group = groupOf(tab, 'BankOffline')
    await group.getByText('12', { exact: true }).waitFor()
    await tab.click(group.getByRole('button', { expanded: false }))
    await group.getByLabel('Stack trace').getByText('problems.ts').first().waitFor()
    await group.getByRole('link', { name: 'order/bank-0' }).first().waitFor()
    if (!fixture.isCluster) await tab.check('problems')

    failures.delete('bank')
    await tab.click(group.getByRole('button', { name: 'Retry all' }))
    await tab.shows('Retry 12 actors?')
    await tab.shows(/without waiting for its backoff\.$/)
    await tab.fill('Reason', 'the bank is back')
    await tab.click('Retry')
    await tab.shows('Finished: 12 applied')
    await group.waitFor({ state: 'detached' })
    assert.match(await (await fetch(`${fixture.url}/-/api/audit`)).text(), /the bank is back/)
    await until(
      async () =>
        (await runtime.count(order, { state: 'paid', where: { customer: 'bank' } })) === 12 || undefined,
    )
    assert.equal(
      await runtime.count(order, { retrying: true, where: { customer: 'dana' } }),
      3,
      'other causes are left alone',
    )
  })

  await t.test('run a failed shipment again after its cause is fixed', async t => {
    failures.set('Hill 3', named('CarrierClosed', 'the carrier is closed'))
    const actor = runtime.actor(shipment, 'closed')
    await actor.start({ address: 'Hill 3' })
    await assert.rejects(actor.output())
    failures.delete('Hill 3')
    const tab = await fixture.open(t, '#/problems')
    await tab.click(/^Failed actors/)
    await tab.click(groupOf(tab, 'CarrierClosed').getByRole('button', { name: 'Retry all' }))
    await tab.shows('the activity that failed runs again')
    await tab.page.getByRole('dialog').getByText('1 actor will resume, and 0 will be left.').waitFor()
    if (!fixture.isCluster) await tab.check('retry-preview')
    await tab.click('Retry')
    await tab.shows('Finished: 1 applied')
    await actor.send({ type: 'DELIVERED' })
    assert.deepEqual(await actor.output(), { tracking: 'T-4711' })
  })

  await t.test('the team of one type follows an incident from Problems to Find, and retries it', async t => {
    const { api, handlerDeps } = runtime as unknown as BaseClient
    const types = ['order']
    const authorize = (_: unknown, { verb, type }: Permission) =>
      (types.includes(type ?? '') || ['describe', 'stats', 'caller'].includes(verb)) && 'team'
    const origin = await serve(t, consoleHandler(httpHandler(api, { ...handlerDeps, access: { authorize } })))
    const expired = named('GatewayError', 'the payment gateway responded with 401')
    expired.stack = `${expired}\n    at settle (/app/node_modules/client/settle.js:1:1)\n    at pay (/app/src/pay.js:2:2)`
    await fixture.failingOrders('team', ['team-1', 'team-2'], expired)
    const context = await fixture.browser.newContext()
    const tab = await Tab.open(t, context, origin)
    t.after(() => context.close())
    const group = groupOf(tab, 'status 401')
    await tab.click(group.getByRole('button', { expanded: false }))
    assert.match((await group.getByLabel('Stack trace').textContent())!, /^at pay .*at settle/s)
    assert.doesNotMatch((await tab.page.locator('body').textContent())!, /shipment|System|needs the role/)

    await tab.click('Open in Find')
    await tab.shows('status 401 (2 actors)')
    const links = tab.page.getByRole('table', { name: 'Actors', exact: true }).getByRole('link')
    await links.first().waitFor()
    assert.deepEqual(await links.allInnerTexts(), ['order/team-1', 'order/team-2'])
    if (!fixture.isCluster) await tab.check('find-problem')
    failures.delete('team')
    await tab.click('Retry all')
    await tab.click('Retry')
    await tab.shows('Retried 2 actors.')
    await until(
      async () =>
        (await runtime.count(order, { state: 'paid', where: { customer: 'team' } })) === 2 || undefined,
    )
    if (fixture.isCluster) return
    await tab.page.goto(`${origin}/#/types/order`)
    await tab.page.locator('[data-problem=retrying]').getByText('3 retrying', { exact: true }).waitFor()

    types.push('perdure:batch', 'perdure:schedule')
    await tab.page.goto(`${origin}/#/schedules`)
    await tab.page.reload()
    await tab.shows('No schedules')
    await tab.click('Batches')
    await tab.shows('You may not see this batch.')
  })

  if (fixture.isCluster) return

  await t.test('a long key and a long message leave the rest of the page in view', async t => {
    const key = 'f3a9'.repeat(40)
    await fixture.failingOrders('proxy', [key], named('BadGateway', 'nginx '.repeat(1_000)))
    t.after(() => runtime.actor(order, key).terminate('done'))
    const tab = await fixture.open(t, '#/problems')
    const group = groupOf(tab, 'BadGateway')
    await tab.click(group.getByRole('button', { expanded: false }))
    const button = (await group.getByRole('button', { name: 'Retry now' }).boundingBox())!
    assert.ok(button.x + button.width < tab.page.viewportSize()!.width)
    await tab.click(group.getByRole('row').getByRole('link'))
    await tab.shows('Show 6,000 characters')
  })

  await t.test('markup, control and direction characters stay text', async t => {
    const key = '<img src=x onerror=alert(1)>\u202E?#%/\u001b[2J'
    const shown = '<img src=x onerror=alert(1)>\\u202e?#%/\\u001b[2J'
    await fixture.failingOrders(
      '<i>eve</i>\u2066',
      [key, '..'],
      named('<b>Bad</b>', '</pre><script>alert(1)</script>\u202E\u0007'),
    )
    t.after(() => Promise.all([key, '..'].map(one => runtime.actor(order, one).terminate('done'))))
    const tab = await fixture.open(t, '#/problems')
    const assertOnlyText = async () => {
      assert.equal(await tab.page.locator('body').locator('img, script, b, i').count(), 0)
      const text = (await tab.page.locator('body').textContent())!
      for (const character of '\u202E\u2066\u0007\u001b') assert.ok(!text.includes(character))
    }
    const group = groupOf(tab, '<b>Bad</b>')
    await tab.click(group.getByRole('button', { expanded: false }))
    await tab.shows('</pre><script>alert(1)</script>\\u202e\\u0007')
    await group.getByRole('row').getByText(shown).waitFor()
    await assertOnlyText()
    // A browser takes this key for a step up in a path.
    await tab.click(group.getByRole('row', { name: 'order/..' }).getByRole('button'))
    await tab.shows('Retried order/..')

    await tab.click('Find')
    await tab.shows('<i>eve</i>\\u2066')
    await assertOnlyText()
    await tab.click(`order/${shown}`)
    await tab.page.getByRole('heading', { level: 1, name: shown }).waitFor()
    await tab.shows('</pre><script>')
    await assertOnlyText()
  })
}
