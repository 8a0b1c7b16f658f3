/** An operator's tasks in the view Find. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import type { Fixture } from '#test/support/console/fixture.ts'
import type { Tab } from '#test/support/console/tab.ts'
import { until } from '#test/support/until.ts'

/** Waits until these are the actors in the table. */
async function lists(tab: Tab, keys: readonly string[]): Promise<void> {
  let found: string[] = []
  await until(
    async () => {
      found = await tab.page.locator('tbody a').allTextContents()
      return String(found) === String(keys.map(key => `order/${key}`)) || undefined
    },
    () => String(found),
  )
}

export async function findTasks(t: TestContext, fixture: Fixture): Promise<void> {
  const { runtime, order, failures } = fixture

  await t.test("find this customer's orders that cannot be charged, see why, retry them", async t => {
    await runtime.actor(order, 'erin-0').start({ customer: 'Erin Oak', total: 900 })
    await fixture.failingOrders('Erin Oak', ['erin-1', 'erin-2'], new Error('the card has expired'))
    const tab = await fixture.open(t, '#/find')
    if (!fixture.isCluster) {
      await tab.shows('order/erin-0')
      await tab.check('find')
    }
    await tab.fill('Key or attributes', 'Eri')
    await tab.click(tab.page.getByRole('option', { name: 'customer="Erin Oak"' }))
    await tab.page.getByRole('heading', { name: '3 actors' }).waitFor()
    await tab.click('Retrying')
    await tab.page.getByRole('heading', { name: '2 actors' }).waitFor()
    await tab.shows('Error: the card has expired')

    failures.delete('Erin Oak')
    await tab.click('Run a batch')
    await tab.shows('2 retrying actors match now')
    if (!fixture.isCluster) await tab.check('batch')
    await tab.click('Retry 2')
    await tab.shows('Finished: 2 applied')
    await tab.shows('No actor matches')
    await until(
      async () =>
        (await runtime.count(order, { state: 'paid', where: { customer: 'Erin Oak' } })) === 2 || undefined,
    )
  })

  await t.test('find the orders with a tag, and run a batch on those alone', async t => {
    for (const total of [5, 700, 800])
      await runtime.actor(order, `tess-${total}`).start({ customer: 'tess', total })
    const tab = await fixture.open(t, '#/find?q=tess-&order=key')
    const list = (label: string) => tab.page.getByLabel(label, { exact: true })
    await list('Tag').selectOption('needs-person')
    await lists(tab, ['tess-700', 'tess-800'])
    await list('Type').selectOption('order')
    await lists(tab, ['tess-5', 'tess-700', 'tess-800'])
    await list('Tag').selectOption('needs-person')
    await tab.page.reload()
    await lists(tab, ['tess-700', 'tess-800'])
    assert.equal(await list('Tag').inputValue(), 'needs-person')
    assert.doesNotMatch((await list('State').textContent())!, /needs-person/)
    if (!fixture.isCluster) await tab.check('find-tag')
    await tab.click('Run a batch')
    await tab.page.getByLabel('Event').selectOption('APPROVE')
    await tab.fill(/^by/, 'gus')
    await tab.click('Send to 2')
    await tab.shows('Finished: 2 applied')
    await tab.shows('No actor matches')
  })

  if (fixture.isCluster) return

  await t.test('approve all large orders of a customer that are in review', async t => {
    for (const total of [600, 2_000, 3_000])
      await runtime.actor(order, `finn-${total}`).start({ customer: 'finn', total })
    const tab = await fixture.open(t, '#/find?type=order&state=review')
    await tab.fill('Key or attributes', 'finn- total >= 1000')
    await tab.page.keyboard.press('Enter')
    await tab.page.getByRole('heading', { name: '2 actors' }).waitFor()
    // The link has the whole search.
    await tab.page.reload()
    await tab.page.getByLabel('Order', { exact: true }).selectOption('By key')
    await lists(tab, ['finn-2000', 'finn-3000'])
    await tab.click('Run a batch')
    await tab.page.getByLabel('Event').selectOption('APPROVE')
    await tab.fill(/^by/, 'gus')
    await tab.click('Send to 2')
    await tab.shows('Finished: 2 applied')
    assert.equal((await runtime.actor(order, 'finn-3000').getSnapshot())!.context.reviewer, 'gus')
    assert.equal((await runtime.actor(order, 'finn-600').getSnapshot())!.value, 'review')

    await tab.fill('Key or attributes', 'finn-')
    await tab.page.keyboard.press('Enter')
    await lists(tab, ['finn-600'])
    await tab.click('Run a batch')
    await tab.click('Cancel actors')
    await tab.fill('Reason', 'finn has left')
    await tab.click('Cancel 1')
    await runtime.actor(order, 'finn-600').waitFor('canceled')
  })

  await t.test('page through many actors, and run no batch on half a condition', async t => {
    const keys = Array.from({ length: 52 }, (_, at) => `page-${10 + at}`)
    await Promise.all(keys.map(key => runtime.actor(order, key).start({ customer: 'hana', total: 1 })))
    const tab = await fixture.open(t, '#/find?q=order/page-')
    await tab.shows('52 actors')
    const links = tab.page.locator('tbody a')
    await links.nth(49).waitFor()
    const first = await links.allTextContents()
    await tab.click('Next page')
    await links.nth(2).waitFor({ state: 'detached' })
    assert.deepEqual(
      [...first, ...(await links.allTextContents())].sort(),
      keys.map(key => `order/${key}`),
    )
    await tab.fill('Key or attributes', 'order/page- total>')
    await tab.shows("Add a value after 'total>'")
    assert.ok(await tab.page.getByRole('button', { name: 'Run a batch' }).isDisabled())
  })

  await t.test('start an order with the keyboard alone', async t => {
    const tab = await fixture.open(t, '#/problems')
    const { page } = tab
    const press = async (...keys: string[]) => {
      for (const key of keys) await page.keyboard.press(key)
    }
    await tab.shows('Dead letters')
    await press('/')
    await page.locator('#search:focus').waitFor()
    await press('Shift+Tab', 'Shift+Tab', 'Enter')
    await page.getByRole('dialog').waitFor()
    await press('Escape')
    await page.getByRole('dialog').waitFor({ state: 'detached' })
    await press('Enter')
    await page.getByRole('dialog').getByLabel('customer').waitFor()
    for (const text of ['o-1', 'ida', '42']) {
      await press('Tab')
      await page.keyboard.type(text)
    }
    await press('Enter')
    await tab.shows("the key 'o-1' exists already")
    await press('Shift+Tab', 'Shift+Tab', 'End', 'x', 'Enter')
    await page.waitForURL(/#\/actors\/order\/o-1x$/)
    assert.equal((await runtime.actor(order, 'o-1x').getSnapshot())!.context.total, 42)
  })
}
