/**
 * Settling paused calls, and closing calls in doubt. They have a runtime of their own, so that the shop's problems stay
 * as the other tasks expect them.
 */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { createRuntime } from '#runtime/index.ts'
import { type Fixture, serve } from '#test/support/console/fixture.ts'
import { Tab } from '#test/support/console/tab.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { pausedPayout, payout } from '#test/support/paused-payouts.ts'
import { testLimits } from '#test/support/timeouts.ts'

export async function settleTasks(t: TestContext, { browser, isCluster }: Fixture): Promise<void> {
  if (isCluster) return
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using runtime = await createRuntime({
    authorize: () => true,
    actors: [payout],
    path,
    logger: listeningLogger(),
    limits: testLimits,
  })
  await using context = await browser.newContext()
  const url = `${await serve(t, runtime.console)}/admin/console#/problems`
  const [first, second, ...others] = await Promise.all(
    [1, 2, 3, 4].map(number => pausedPayout(runtime, `p-${number}`)),
  )

  await t.test('a paused step gets its result, after one without it was refused', async t => {
    const tab = await Tab.open(t, context, url)
    await tab.shows('What to do')
    await tab.page.getByRole('button', { name: 'Settle', exact: true }).first().waitFor()
    await tab.check('paused-calls')
    await tab.click('payout/p-1')
    await tab.shows('is paused until you settle it')
    await tab.check('paused-step')
    await tab.click('Settle')
    await tab.click(tab.page.getByRole('radio', { name: /^Done/ }))
    await tab.fill('Reason', 'the bank has it')
    await tab.click('Settle')
    await tab.shows(/throws on that outcome/)
    await tab.fill(/Result as JSON/, '{"receipt":"r-1"}')
    await tab.check('settle')
    await tab.click('Settle')
    await tab.shows('The call is settled.')
    assert.equal(await first!.output(), 'r-1')
    await tab.check('settled-step')
  })

  for (const [button, actors, done] of [
    ['Settle', [second!], 'The call is settled.'],
    ['Settle all', others, '2 calls settled.'],
  ] as const)
    await t.test(`'${button}' fails calls from their problem`, async t => {
      const tab = await Tab.open(t, context, `${url}?kind=paused`)
      await tab.click(button)
      await tab.click(tab.page.getByRole('radio', { name: /^Failed/ }))
      await tab.fill('Reason', 'the account is closed')
      await tab.click(button)
      await tab.shows(done)
      for (const actor of actors) await assert.rejects(actor.output(), /the account is closed/)
    })

  await t.test('calls in doubt are closed one by one and together', async t => {
    for (const key of ['d-1', 'd-2', 'd-3'])
      await (await pausedPayout(runtime, key)).cancel('by the customer')
    const tab = await Tab.open(t, context, `${url}?kind=inDoubt`)
    await tab.shows(/inDoubt: 'ignore'/)
    await tab.page.getByRole('button', { name: 'Review' }).first().waitFor()
    await tab.check('calls-in-doubt')
    await tab.click(tab.page.getByRole('button', { name: 'Review' }).first())
    await tab.fill('Reason', 'the bank has none')
    await tab.check('close-call')
    await tab.click('Close call')
    await tab.shows('The call is closed.')
    await tab.click('Close all')
    await tab.fill('Reason', 'the bank has none')
    await tab.click('Close all')
    await tab.shows('2 calls closed.')
    await tab.shows('No calls in doubt')
  })

  await t.test('the columns of problems with different buttons line up', async t => {
    await pausedPayout(runtime, 'p-5')
    const tab = await Tab.open(t, context, url)
    await tab.page.getByRole('button', { name: 'Settle all' }).waitFor()
    const lefts = await tab.page.evaluate<number[]>(
      "[...document.querySelectorAll('.problem-facts')].map(facts => facts.offsetLeft)",
    )
    assert.deepEqual(lefts, [lefts[0], lefts[0]])
  })
}
