/** The dialogs of the operations that may drop a debt. They have a runtime of their own, as in settle.ts. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import type { AnyEventObject } from 'xstate'
import { createRuntime, defineWorkflow } from '#runtime/index.ts'
import { type Fixture, serve } from '#test/support/console/fixture.ts'
import { Tab } from '#test/support/console/tab.ts'
import { keptLines, owingWithdrawal, withdrawal } from '#test/support/debtors.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { testLimits } from '#test/support/timeouts.ts'

const migrated = defineWorkflow({
  type: 'withdrawal',
  version: '2',
  types: { events: {} as AnyEventObject },
  previous: [withdrawal],
  migrate: () => undefined,
  *run({ receive }) {
    yield* receive('GO')
  },
})

export async function debtTasks(t: TestContext, { browser, isCluster }: Fixture): Promise<void> {
  if (isCluster) return
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const options = { path, logger: keptLines(), limits: testLimits }
  {
    await using before = await createRuntime({ ...options, actors: [withdrawal] })
    await owingWithdrawal(before, 'w-1')
  }
  await using runtime = await createRuntime({ authorize: () => true, ...options, actors: [migrated] })
  await using context = await browser.newContext()
  const url = `${await serve(t, runtime.console)}/admin/console#`
  const [paused] = await runtime.actor(migrated, 'w-1').pending()
  const undo = '1 compensation that has not run'
  const events = "2 events 'CREDIT' that were not received"
  const call = `a call of 'transfer' that may have taken effect (Perdure's key: ${paused!.idempotencyKey})`

  await t.test('a paused step shows its input, and Done warns without a result', async t => {
    const tab = await Tab.open(t, context, `${url}/actors/withdrawal/w-1`)
    await tab.shows(/8,?517/)
    await tab.shows("the key is Perdure's")
    await tab.check('debts-paused')
    await tab.click('Settle')
    await tab.click(tab.page.getByRole('radio', { name: /^Done/ }))
    await tab.shows('Without a result, the call returns undefined')
  })

  for (const [button, debts] of Object.entries({
    Cancel: [events, call],
    Terminate: [undo, events, call],
    Erase: [undo, events, call],
    Upgrade: [undo, call],
    'Reset to here': [undo, events, call],
  }))
    await t.test(`'${button}' shows the debts that it may drop`, async t => {
      const tab = await Tab.open(t, context, `${url}/actors/withdrawal/w-1?seq=1`)
      await tab.click(button)
      await tab.shows('This may drop what it owes')
      assert.deepEqual(await tab.page.locator('dialog[open] .debts li').allInnerTexts(), debts)
      await tab.check(`debts-${button.split(' ')[0]!.toLowerCase()}`)
    })

  await t.test('the audit log shows what was dropped, and a pause', async t => {
    await runtime.actor(migrated, 'w-1').terminate('paid by hand')
    await runtime.pause()
    const tab = await Tab.open(t, context, `${url}/audit`)
    await tab.shows(`dropped ${undo}`)
    await tab.shows(/^the runtime$/)
    await tab.check('debts-audit')
  })
}
