/** Signing in, what a viewer may not do, and an operator's task in the view Audit. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import type { BaseClient } from '#runtime/api/client/base-client.ts'
import { consoleHandler } from '#runtime/api/http/console-handler.ts'
import { httpHandler } from '#runtime/api/http/handler.ts'
import { listeningOf } from '#runtime/tools/cli/input/tokens.ts'
import { type Fixture, serve } from '#test/support/console/fixture.ts'
import { Tab } from '#test/support/console/tab.ts'

const SECRETS = { ann: 'a'.repeat(16), vera: 'v'.repeat(16) }

export async function auditTasks(t: TestContext, fixture: Fixture): Promise<void> {
  const { api, handlerDeps } = fixture.runtime as unknown as BaseClient
  const { authorize } = listeningOf({}, `ann:operate:${SECRETS.ann} vera:view:${SECRETS.vera}`)
  const origin = await serve(
    t,
    consoleHandler(httpHandler(api, { ...handlerDeps, access: { authorize }, via: 'console' })),
  )
  const context = await fixture.browser.newContext()
  t.after(() => context.close())
  const signedIn = async (t: TestContext, secret: string, link: string) => {
    const tab = await Tab.open(t, context, `${origin}/${link}`)
    await tab.fill('Token', secret)
    await tab.click('Sign in')
    return tab
  }
  await fixture.runtime.actor(fixture.order, 'audited').start({ customer: 'gil', total: 900 })

  if (!fixture.isCluster)
    await t.test('a viewer signs in, and cannot operate', async t => {
      const tab = await signedIn(t, 'wrong', '#/actors/order/audited')
      await tab.shows('This token is not valid')
      await tab.check('sign-in')
      await tab.fill('Token', SECRETS.vera)
      await tab.click('Sign in')
      await tab.page
        .locator(`button:disabled[title="You need the role 'operate' for this."]`)
        .getByText('Terminate')
        .waitFor()
      await tab.page
        .locator(`button:disabled[title="You need the role 'act' for this."]`)
        .getByText('APPROVE')
        .waitFor()
      await tab.click('Sign out')
      await tab.page.getByLabel('Token').waitFor()
    })

  await t.test('an operator terminates an order', async t => {
    const tab = await signedIn(t, SECRETS.ann, '#/actors/order/audited')
    await tab.click('Terminate')
    await tab.fill('Reason', 'the card was reported stolen')
    await tab.click('Terminate')
    await tab.shows('Stopped')
  })

  await t.test('who terminated this order, and why', async t => {
    for (const key of ['audited-2', 'audited-3'])
      await fixture.runtime.actor(fixture.order, key).start({ customer: 'gil', total: 900 })
    await api.quarantine({
      address: 'order/audited-2',
      reason: '<b>looks</b> \u202Eodd',
      caller: { name: 'bob', via: 'cli' },
    })
    await api.erase({
      address: 'order/audited-3',
      reason: 'request 17',
      caller: { name: 'privacy', via: 'http' },
    })
    await api.release({ address: 'order/audited-2' })
    const tab = await signedIn(t, SECRETS.vera, '')
    await tab.click('Audit')
    await tab.shows('order, erased')
    await tab.shows('<b>looks</b>')
    if (!fixture.isCluster) await tab.check('audit')
    await tab.fill('Actor or type', 'order/audited')
    await tab.click('Filter')
    await tab.page.getByText('order, erased').first().waitFor({ state: 'detached' })
    const [, ...cells] = await tab.page.getByRole('cell').allTextContents()
    assert.deepEqual(cells, ['annconsole', 'terminate', 'order/audited', 'the card was reported stolen'])
  })
}
