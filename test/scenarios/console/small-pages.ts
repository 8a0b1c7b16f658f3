/** Views of a runtime whose pages have fewer rows than those of the console. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { createMachine } from 'xstate'
import { createRuntime, defineMachine } from '#runtime/index.ts'
import { type Fixture, serve } from '#test/support/console/fixture.ts'
import { Tab } from '#test/support/console/tab.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { person } from '#test/support/note-taker.ts'
import { testLimits } from '#test/support/timeouts.ts'

const wide = defineMachine({
  machine: createMachine({ id: 'wide' }),
  version: '1',
  attributes: () => ({ a: 1, b: 1, c: 1, d: 1, total: 1 }),
})

export async function smallPageTasks(t: TestContext, { browser, isCluster }: Fixture): Promise<void> {
  if (isCluster) return
  await t.test('a low pageRowsMax hides nothing', async t => {
    const { path, remove } = temporaryDirectory()
    const runtime = await createRuntime({
      authorize: () => true,
      actors: [person, wide],
      path,
      limits: { ...testLimits, pageRowsMax: 4 },
    })
    const origin = await serve(t, runtime.console)
    const context = await browser.newContext()
    t.after(() => context.close().finally(() => runtime.stop().finally(remove)))
    const actors = Array.from({ length: 52 }, (_, at) => runtime.actor(person, `p-${at}`))
    const assertAllShown = (view: string) =>
      t.test(view, async t => {
        const tab = await Tab.open(t, context, `${origin}/#/${view}`)
        const rows = tab.page.locator('tbody tr')
        await rows.first().waitFor()
        const first = await rows.allTextContents()
        assert.equal(first.length, 50)
        await tab.page.getByRole('button', { name: /^(Next page|Older)/ }).click()
        await rows.nth(2).waitFor({ state: 'detached' })
        await rows.nth(1).waitFor()
      })
    await Promise.all(actors.map(actor => actor.start(undefined)))
    await t.test('find', async t => {
      const { page } = await Tab.open(t, context, `${origin}/#/find?type=person&order=key`)
      await page.getByRole('link', { name: /p-11$/ }).waitFor()
      assert.equal(await page.locator('tbody tr').count(), 4)
      await page.getByRole('button', { name: 'Next page' }).click()
      await page.getByRole('link', { name: /p-12$/ }).waitFor()
    })
    await Promise.all(actors.map(actor => actor.erase()))
    await assertAllShown('audit')

    await t.test('attributes', async t => {
      await runtime.actor(wide, 'w').start(undefined)
      const tab = await Tab.open(t, context, `${origin}/#/find?type=wide&q=total%3D2+colour%3D2`)
      assert.match(String(await tab.page.getByText('has the attribute').textContent()), /'colour'/)
    })
    await t.test('a link to an early entry', async t => {
      for (let sent = 0; sent < 10; sent++)
        await runtime.actor(person, 'ann').send({ type: 'NOTE', text: `note ${sent}` })
      const tab = await Tab.open(t, context, `${origin}/#/actors/person/ann?seq=3`)
      await tab.page.locator('[aria-label=Timeline] [aria-selected=true]').getByText('NOTE').first().waitFor()
    })
  })
}
