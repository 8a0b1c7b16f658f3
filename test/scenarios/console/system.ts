/** An operator's tasks in the view System. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import type { Fixture } from '#test/support/console/fixture.ts'
import type { Tab } from '#test/support/console/tab.ts'

const row = ({ page }: Tab, table: string, text: string | RegExp) =>
  page.getByRole('table', { name: table }).getByRole('row').filter({ hasText: text }).waitFor()

export async function systemTasks(t: TestContext, fixture: Fixture): Promise<void> {
  const { runtime, newsletter, isCluster } = fixture

  await t.test(
    'see when a schedule runs next, that a queue has no worker, and that a group is behind',
    async t => {
      const cron = '0 0 9 1 3 * 2099'
      await runtime.schedule('spring', {
        cron,
        timeZone: 'Europe/Berlin',
        start: newsletter,
        missed: 'last',
        input: {},
      })
      const group = await runtime.consumerGroup('archive', newsletter)
      for (const key of ['n-1', 'n-2', 'n-3']) await runtime.actor(newsletter, key).start({})

      const tab = await fixture.open(t)
      await tab.click('System')
      await row(tab, 'Schedules', /spring.*Mar 1, 2099, 9:00:00/)
      await row(tab, 'Queues and workers', /mail.*No worker.*03/)
      await row(tab, 'Consumer groups', /archive.*3 events behind/)
      await tab.shows(/Retrying activities/)
      await tab.page.getByRole('img', { name: 'Commit latency over time' }).locator('canvas').waitFor()
      if (isCluster) {
        await tab.shows('Copies of the log')
        await row(tab, 'Members', /Active.*order@1.*30$/)
        await tab.page
          .getByRole('listitem')
          .filter({ hasText: /Shard 2.*no standby.*\d+ entr/ })
          .waitFor()
      }
      await tab.check(isCluster ? 'system-cluster' : 'system')

      await using _consumer = group.consume(() => {})
      await row(tab, 'Consumer groups', /archive.*Up to date/)
    },
  )

  if (isCluster) return
  await t.test('a click on System is not undone by the redirect of the start page', async t => {
    const tab = await fixture.open(t, '#/types')
    await tab.page.locator('nav .badge').waitFor()
    // A busy browser reports a new location late. Here it does so after the effects of the start page.
    const hash = await tab.page.evaluate(`(async () => {
      const visit = link => history.pushState(null, '', link)
      const report = () => dispatchEvent(new HashChangeEvent('hashchange'))
      visit('#/')
      report()
      visit('#/system')
      for (const turn of [queueMicrotask, requestAnimationFrame, setTimeout]) await new Promise(done => turn(done))
      report()
      return location.hash
    })()`)
    assert.equal(hash, '#/system')
    await row(tab, 'Schedules', /spring/)
  })
}
