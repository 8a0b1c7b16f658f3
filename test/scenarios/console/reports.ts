/** The console names what it acts on, and reports what has happened, also after a lost response. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { type Bank, startBank } from '#test/support/console/bank.ts'
import type { Fixture } from '#test/support/console/fixture.ts'
import { until, untilEqual } from '#test/support/until.ts'

const CRON = '0 0 9 1 3 * 2099'

async function guardedLetter(t: TestContext, bank: Bank): Promise<void> {
  await bank.earlyFees('a', [0])
  const tab = await bank.open(t, 'problems?kind=deadLetter')
  await tab.click('Retry now')
  await tab.page.locator('.toast[data-tone=danger]', { hasText: 'FEE' }).waitFor()
  await tab.click('Retry all')
  await tab.page.getByRole('dialog').getByText('{"cents":0}').waitFor()
  await tab.click('Retry')
  await tab.shows('Finished: 0 applied, 1 failed, of 1 actor')
  assert.equal(await bank.countOf('deadLetter'), 1)
  await tab.click('See which were left')
  await tab.page.getByRole('list', { name: 'Failed actors' }).getByText('account/a').waitFor()
  await bank.runtime.actor(bank.account, 'a').erase()
}

async function lostRetry(t: TestContext, bank: Bank): Promise<void> {
  await bank.earlyFees('b', [1, 20, 300])
  const tab = await bank.open(t, 'problems?kind=deadLetter')
  const lines = async () => String(await tab.page.locator('.letter-line').allTextContents())
  await untilEqual(lines, '{"cents":1},{"cents":20},{"cents":300}')
  const place = (await tab.page.getByRole('button', { name: 'Retry now' }).first().boundingBox())!
  const press = () => tab.page.mouse.click(place.x + place.width / 2, place.y + place.height / 2)
  await tab.loseResponse(/dead-letters.*retry/)
  await press()
  await tab.shows('A response was lost')
  // By the second poll, the page has had the time to show the first.
  for (const _ of [1, 2]) await tab.page.waitForResponse(/\/members/)
  await tab.check('lost-retry')
  await press()
  await tab.shows('Your earlier request had arrived')
  await untilEqual(lines, '{"cents":20},{"cents":300}')
  assert.equal(await bank.centsOf('b'), -1)

  await tab.click('Drop')
  await tab.page.getByRole('dialog').getByText('cents: 20').waitFor()
  await tab.check('drop-letter')
  await tab.loseResponse(/dead-letters.*drop/)
  await tab.click('Drop')
  await tab.shows('Check that it is running')
  await tab.click('Drop')
  await tab.shows('The dead letter is dropped.')
  await untilEqual(lines, '{"cents":300}')
  await bank.runtime.actor(bank.account, 'b').erase()
}

async function lostFailure(t: TestContext, bank: Bank): Promise<void> {
  await bank.earlyFees('c', [13])
  const tab = await bank.open(t, 'problems?kind=deadLetter')
  await tab.loseResponse(/dead-letters.*retry/)
  await tab.click('Retry now')
  await tab.shows('A response was lost')
  await tab.click('Retry now')
  await tab.page
    .locator('.toast[data-tone=danger]', { hasText: /had arrived.*the fee table has no such row/ })
    .waitFor()

  const page = await bank.open(t, 'actors/account/c')
  await page.click('Erase')
  await page.loseResponse(/\/erase\?/)
  await page.click('Erase')
  await page.shows('Check that it is running')
  await page.click('Erase')
  await page.shows('account/c is erased.')
}

async function pausedCalls(t: TestContext, bank: Bank): Promise<void> {
  const actors = [await bank.pausedPayroll('d', 5), await bank.pausedPayroll('e', 5)]
  const tab = await bank.open(t, 'problems?kind=paused')
  await tab.page.getByRole('button', { name: /^Paused calls 10 / }).waitFor()
  await tab.click('Settle')
  const dialog = tab.page.getByRole('dialog')
  await dialog.getByText('"d-0"').waitFor()
  await dialog.getByText((await actors[0]!.pending())[0]!.idempotencyKey!).waitFor()
  await tab.check('settle-facts')
  await tab.click('Back')
  await tab.click('payroll/d')
  const line = tab.page.locator('.status-line', { hasText: 'pay[0] is paused until you settle it' })
  await line.getByText(new RegExp(`· ${bank.world.attempts.get('d-0')} attempts? made`)).waitFor()
  for (const actor of actors) await actor.erase()
}

async function retryingCall(t: TestContext, { runtime, rent, open, world }: Bank): Promise<void> {
  const actor = runtime.actor(rent, 'f')
  await actor.start({ to: 'the landlord' })
  await until(async () => (await actor.pending()).find(({ state }) => state === 'waiting'))
  const tab = await open(t, 'actors/rent/f')
  await tab.click('Settle')
  await tab.page.getByRole('dialog').getByText('"the landlord"').waitFor()
  await tab.page.getByRole('dialog').getByText(world.keys.get('the landlord')!).waitFor()
  await actor.erase()
}

async function callsInDoubt(t: TestContext, bank: Bank): Promise<void> {
  const company = bank.runtime.actor(bank.company, 'i')
  await company.start(undefined)
  await untilEqual(() => bank.countOf('paused'), 1)
  await company.terminate('sold')
  const [five, many] = [await bank.pausedPayroll('g', 5), await bank.pausedPayroll('h', 12)]
  for (const actor of [five, many]) await actor.cancel('by mistake')
  const tab = await bank.open(t, 'actors/payroll/g')
  const reviews = () => tab.page.getByRole('button', { name: 'Review' }).count()
  await untilEqual(reviews, 5)
  await tab.page.evaluate("location.hash = '#/actors/payroll/h'")
  await tab.shows('More calls are in doubt.')
  await tab.page.evaluate("location.hash = '#/actors/company/i'")
  await tab.shows(/is in doubt in company\/i.*branch/)
  await tab.check('child-in-doubt')
  for (const actor of [five, many, company]) await actor.erase()
}

async function lostClosing(t: TestContext, bank: Bank): Promise<void> {
  await (await bank.pausedPayroll('j', 3)).cancel('by mistake')
  const tab = await bank.open(t, 'problems?kind=inDoubt')
  for (const [button, action, error, done] of [
    ['Review', 'Close call', 'Check that it is running', 'The call is closed.'],
    ['Close all', 'Close all', 'No answer for 2 calls.', '2 calls closed.'],
  ] as const) {
    tab.clicks = 0
    await tab.click(button)
    await tab.fill('Reason', 'the bank has none')
    await tab.loseResponse(/close-call/)
    await tab.click(action)
    await tab.shows(error)
    await tab.click(action)
    await tab.shows(done)
  }
  assert.equal(await bank.countOf('inDoubt'), 0)
}

async function lostPause(t: TestContext, { runtime, rent, open }: Bank): Promise<void> {
  const schedule = await runtime.schedule('k', {
    cron: CRON,
    missed: 'last',
    start: rent,
    input: { to: 'k' },
  })
  const tab = await open(t, 'actors/perdure:schedule/k')
  const pause = async () => {
    tab.clicks = 0
    await tab.click('Pause')
    await tab.fill('Reason', 'a migration')
    await tab.click('Pause')
  }
  await tab.loseResponse(/\/send\?/)
  await pause()
  await tab.shows('Check that it is running')
  await tab.click('Back')
  await tab.click('Resume')
  await tab.click('Resume')
  await tab.shows('Mar 1, 2099')
  assert.ok(await schedule.next())
  // The same request as the lost one is now a new decision.
  await pause()
  await untilEqual(() => schedule.next(), undefined)
}

async function hiddenInput(t: TestContext, { runtime, rent, open }: Bank): Promise<void> {
  const schedule = await runtime.schedule('l', {
    cron: CRON,
    missed: 'last',
    start: rent,
    input: { to: 'l', secret: 'sesame' },
  })
  const tab = await open(t, 'actors/perdure:schedule/l')
  await tab.click('Edit')
  await tab.fill('Pattern', '0 0 9 2 3 * 2099')
  await tab.check('schedule-hidden-input')
  await tab.click('Save')
  await tab.shows('Mar 2, 2099')
  await schedule.trigger()
  const started = await until(async () => (await Array.fromAsync(runtime.list(rent, { prefix: 'l-' })))[0])
  const [first] = await Array.fromAsync(runtime.actor(rent, started.key).history())
  assert.match(JSON.stringify(first), /sesame/)
}

async function nameOnPhone(t: TestContext, { open }: Bank): Promise<void> {
  const tab = await open(t, 'batches')
  await tab.page.setViewportSize({ width: 360, height: 740 })
  await tab.shows('alexandra.meier@example.com')
  const name = "document.querySelector('.account-name strong')"
  assert.equal(await tab.page.evaluate(`${name}.scrollWidth - ${name}.clientWidth`), 0)
}

export async function reportTasks(t: TestContext, fixture: Fixture): Promise<void> {
  await using bank = await startBank(t, fixture)
  const tasks = {
    'a dead letter that a guard turns down stays, and counts as failed': guardedLetter,
    'after a lost response, the same place retries the same letter, and rows show their events': lostRetry,
    'a repeat reports a retry that has failed, and an erasure': lostFailure,
    'paused calls are counted, and shown with their input, key and attempts': pausedCalls,
    "'Settle' shows the input and the key of a retrying call": retryingCall,
    "an actor's page shows its calls in doubt and those of its children, or says that there are more":
      callsInDoubt,
    'one call or all calls are closed although the response is lost': lostClosing,
    'a schedule is resumed after the response to its pause was lost': lostPause,
    'a schedule gets another pattern, and keeps its redacted input': hiddenInput,
    'on a phone, the whole signed-in name is shown': nameOnPhone,
  }
  // In a cluster, the id of a dead letter names its shard, and each shard has its own part of the audit log.
  const readingAudit = [lostRetry, lostFailure, lostClosing]
  for (const [name, task] of Object.entries(tasks))
    if (!fixture.isCluster || readingAudit.includes(task)) await t.test(name, test => task(test, bank))
}
