/** A reset after a deploy. It has a runtime of its own, as in settle.ts. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { assign } from 'xstate'
import { createRuntime } from '#runtime/index.ts'
import { type Fixture, serve } from '#test/support/console/fixture.ts'
import { Tab } from '#test/support/console/tab.ts'
import { LARGE, orderWith } from '#test/support/edited-code.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { testLimits } from '#test/support/timeouts.ts'

const discounting = (total: () => number) =>
  orderWith({ context: LARGE, on: { NOTE: {}, DISCOUNT: { actions: assign({ total }) } } })

export async function inferredTasks(t: TestContext, { browser, isCluster }: Fixture): Promise<void> {
  if (isCluster) return
  await t.test('an inferred state is shown, and a reset takes it with consent', async t => {
    const { path, remove } = temporaryDirectory()
    t.after(remove)
    const [faulty, fixed] = [discounting(() => -1), discounting(() => 3)]
    {
      await using before = await createRuntime({ path, actors: [faulty], limits: testLimits })
      for (const type of ['NOTE', 'DISCOUNT'])
        await before.actor(faulty, 'o').send({ type }, { start: undefined })
    }
    await using runtime = await createRuntime({
      authorize: () => true,
      path,
      actors: [fixed],
      limits: testLimits,
    })
    await using context = await browser.newContext()
    const tab = await Tab.open(
      t,
      context,
      `${await serve(t, runtime.console)}/admin/console#/actors/order/o?seq=2`,
    )
    await tab.shows('the journal does not prove this context')
    await tab.click('Reset to here')
    await tab.fill('Reason', 'the bug is fixed')
    await tab.page.getByRole('checkbox', { name: 'Accept the inferred state' }).check()
    await tab.click('Reset')
    await tab.shows('Reset to entry 2.')
    assert.equal((await runtime.actor(fixed, 'o').getSnapshot())?.context.total, 5)
  })

  await t.test('the timeline of an actor from before a change of code does not report damage', async t => {
    const { path, remove } = temporaryDirectory()
    t.after(remove)
    const noting = (target: string) => orderWith({ on: { NOTE: target } })
    const [old, changed] = [noting('paid'), noting('expired')]
    {
      await using before = await createRuntime({ path, actors: [old], limits: testLimits })
      await before.actor(old, 'o').send({ type: 'NOTE' }, { start: undefined })
    }
    await using runtime = await createRuntime({
      authorize: () => true,
      path,
      actors: [changed],
      limits: testLimits,
    })
    await using context = await browser.newContext()
    const tab = await Tab.open(t, context, `${await serve(t, runtime.console)}/admin/console#/actors/order/o`)
    await tab.shows('This actor ran before a code change, so some details cannot be shown.')
  })
}
