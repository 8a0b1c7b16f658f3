/** What the page says while its server is frozen or restarts, and while the browser's clock is wrong. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { type Fixture, serve } from '#test/support/console/fixture.ts'
import { Tab } from '#test/support/console/tab.ts'
import { until } from '#test/support/until.ts'

export async function connectionTasks(
  t: TestContext,
  { isCluster, browser, runtime }: Fixture,
): Promise<void> {
  if (isCluster) return
  await t.test("the page follows the server's clock, notices a frozen server, and recovers", async t => {
    let state: 'up' | 'frozen' | 'down' = 'up'
    const origin = await serve(t, (request, response) => {
      if (state === 'up') runtime.console(request, response)
      else if (state === 'down') request.socket.destroy()
    })
    await using context = await browser.newContext({ timezoneId: 'Asia/Tokyo' })
    await context.clock.install({ time: new Date('2001-01-01') })
    const tab = await Tab.open(t, context, `${origin}/#/find?q=order/o-7`)
    const time = tab.page.locator('tbody time').last()
    await time.filter({ hasText: /^(just now|\d+[smh] ago)$/ }).waitFor()
    await tab.click('Local')
    await tab.shows(/ UTC$/)
    assert.equal(
      await time.textContent(),
      (await time.getAttribute('datetime'))!.replace(/T(.{8}).*/, ' $1 UTC'),
    )

    const comesTo = (text: string) =>
      until(async () => {
        if ((await tab.page.locator('.connection').textContent()) === text) return true
        await context.clock.fastForward(2_000)
        return undefined
      })
    state = 'frozen'
    await comesTo('No response')
    state = 'down'
    await comesTo('Disconnected')
    await tab.click('System')
    await tab.page.locator('.card', { hasText: 'Doctor' }).getByText('This cannot be shown').waitFor()
    // Ends the requests that the frozen server still holds.
    await context.clock.fastForward(30_000)
    state = 'up'
    await tab.shows(/checks? passed/)
    await tab.shows(/^Live$/)
  })
}
