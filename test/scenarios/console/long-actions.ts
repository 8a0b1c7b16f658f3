/** Long actions show their progress, can be stopped, and count exactly. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { type Bank, startBank } from '#test/support/console/bank.ts'
import type { Fixture } from '#test/support/console/fixture.ts'
import type { Tab } from '#test/support/console/tab.ts'
import { pausedPayout } from '#test/support/paused-payouts.ts'
import { untilEqual } from '#test/support/until.ts'

async function accounts({ runtime, account }: Bank, prefix: string, count: number): Promise<string[]> {
  const keys = Array.from({ length: count }, (_, at) => `${prefix}${at}`)
  await Promise.all(keys.map(key => runtime.actor(account, key).start(undefined)))
  return keys
}

/** Opens the dialog of a batch that credits one cent to the accounts with this prefix. */
async function creditDialog(t: TestContext, { open }: Bank, prefix: string): Promise<Tab> {
  const tab = await open(t, `find?type=account&q=${prefix}`)
  await tab.shows(`account/${prefix}`)
  await tab.click('Run a batch')
  await tab.page.getByLabel('Event', { exact: true }).selectOption('CREDIT')
  await tab.fill('cents', '1')
  return tab
}

/** Starts a batch on 250 accounts, and keeps its second page running until `finishPage` is called. */
async function slowBatch(t: TestContext, bank: Bank, prefix: string) {
  const keys = await accounts(bank, prefix, 250)
  const credited = async () => (await Promise.all(keys.map(bank.centsOf))).filter(cents => cents === 1).length
  const { promise, resolve: finishPage } = Promise.withResolvers<void>()
  bank.world.credits = 0
  bank.world.checkCredit = async () => void (bank.world.credits >= 100 && (await promise))
  t.after(() => finishPage())
  const tab = await creditDialog(t, bank, prefix)
  await tab.click('Send to 250')
  await tab.shows('Running: 100 applied, of 250 actors')
  return { tab, finishPage, credited }
}

async function stoppedBatch(t: TestContext, bank: Bank): Promise<void> {
  const { tab, finishPage, credited } = await slowBatch(t, bank, 'a-')
  await tab.click('Stop')
  await Promise.all([tab.page.waitForResponse(/quarantine/), tab.click('Stop')])
  finishPage()
  await tab.shows('Stopped: 200 applied, of 250 actors')
  assert.equal(await credited(), 200)
  assert.deepEqual(await bank.runtime.problems(), [])
}

async function pausedBatch(t: TestContext, bank: Bank): Promise<void> {
  const { tab, finishPage, credited } = await slowBatch(t, bank, 'b-')
  await tab.click('Send CREDIT to 250 actors of account')
  await tab.click('Pause')
  await tab.fill('Reason', 'is this right?')
  await tab.click('Pause')
  await tab.shows('Paused: is this right?')
  finishPage()
  await tab.shows('Applied 200')
  await tab.check('paused-batch')
  assert.doesNotMatch((await tab.page.locator('main').textContent())!, /could not apply|dead letter/)
  tab.clicks = 0
  await tab.click('Resume')
  await tab.click('Resume')
  await tab.shows('Applied 250')
  assert.equal(await credited(), 250)
}

async function terminatedBatch(t: TestContext, bank: Bank): Promise<void> {
  await accounts(bank, 'c-', 3)
  const { promise, resolve } = Promise.withResolvers<void>()
  t.after(() => resolve())
  const batch = await bank.runtime.batch(
    'c',
    bank.account,
    { prefix: 'c-' },
    { send: { type: 'CREDIT', cents: 1 } },
  )
  bank.world.checkCredit = () => promise
  await untilEqual(async () => (await batch.getSnapshot())?.context.matched, 3)
  await batch.terminate('by a program')
  const tab = await bank.open(t, 'actors/perdure:batch/c')
  await tab.shows('working on 3 further actors, which may have got the operation')
}

async function skippedActor(t: TestContext, bank: Bank): Promise<void> {
  const keys = await accounts(bank, 'd-', 5)
  const tab = await creditDialog(t, bank, 'd-')
  await bank.runtime.actor(bank.account, 'd-3').send({ type: 'OPEN' })
  await tab.click('Send to 5')
  await tab.shows('Finished: 4 applied, 1 skipped, of 5 actors')
  await tab.check('batch-card')
  await tab.click('See which were left')
  const names = tab.page.getByRole('list', { name: 'Skipped actors' }).getByRole('link')
  await untilEqual(async () => String(await names.allTextContents()), 'account/d-3')
  await tab.check('skipped-actors')
  await tab.click('Run again on these')
  await tab.click('Run again')
  await tab.shows(/Actors found 1Applied 1/)
  assert.deepEqual(await Promise.all(keys.map(bank.centsOf)), [1, 1, 1, 1, 1])
  await tab.page.goBack()
  await tab.shows('has run again on these')
}

async function stoppedSettling(t: TestContext, { runtime, open, countOf }: Bank): Promise<void> {
  await Promise.all(Array.from({ length: 100 }, (_, at) => pausedPayout(runtime, `e-${at}`)))
  const tab = await open(t, 'problems?kind=paused')
  // The page sends 32 requests at a time, and the network holds them until the operator has acted.
  let network = Promise.withResolvers<void>()
  await tab.page.route(/\/settle\?/, route => network.promise.then(() => route.fallback()))
  await tab.click('Settle all')
  await tab.page.getByRole('radio', { name: /^Failed/ }).check()
  await tab.fill('Reason', 'the bank has none')
  await tab.click('Settle all')
  await tab.shows('0 of 100 calls')
  await tab.check('settle-progress')
  await tab.click('Stop')
  network.resolve()
  await tab.shows(/Stopped: 32 of 100 calls confirmed\.\s68 calls left untouched/)

  network = Promise.withResolvers()
  await tab.click('Settle all')
  await tab.page.getByRole('dialog').getByRole('progressbar').waitFor()
  await tab.page.keyboard.press('Escape')
  await tab.page.locator('dialog').waitFor({ state: 'detached' })
  network.resolve()
  await tab.shows('Stopped: 64 of 100 calls confirmed.')
  assert.equal(await countOf('paused'), 36)
}

export async function longActionTasks(t: TestContext, fixture: Fixture): Promise<void> {
  if (fixture.isCluster) return
  await using bank = await startBank(t, fixture)
  const tasks = {
    'a stopped batch counts the page that was running': stoppedBatch,
    'a paused batch shows no error, and counts the page that was running': pausedBatch,
    'a batch that a program has terminated says how many actors may have got its event': terminatedBatch,
    'a batch names the actor that it has skipped, and runs again on that one alone': skippedActor,
    "'Settle all' shows its progress, and ends with Stop or Escape": stoppedSettling,
  }
  for (const [name, task] of Object.entries(tasks)) await t.test(name, test => task(test, bank))
}
