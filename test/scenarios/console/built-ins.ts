/** An operator's tasks in the views of schedules and batches. */

import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import type { Fixture } from '#test/support/console/fixture.ts'
import { closePage, type Tab } from '#test/support/console/tab.ts'

export async function builtInTasks(t: TestContext, fixture: Fixture): Promise<void> {
  if (fixture.isCluster) return
  const { runtime, order } = fixture
  const input = { customer: 'lea', total: 900 }
  const schedule = await runtime.schedule('club', {
    cron: '0 0 9 1 3 * 2020,2021,2099',
    start: order,
    missed: 'last',
    input,
    overlap: 'allow',
  })
  const tab = await fixture.open(t, '#/schedules')
  const task = (name: string, run: () => Promise<void>) => {
    tab.clicks = 0
    return t.test(name, run)
  }

  await task('run a schedule now, once, although the response is lost', async () => {
    await tab.shows('club')
    await tab.check('schedules')
    await tab.click('club')
    await tab.click('Run now')
    await tab.loseResponse(/\/send\?/)
    await tab.click('Run now')
    await tab.shows('Check that it is running')
    await tab.click('Run now')
    await tab.shows('Your earlier request had arrived')
    await tab.shows(/^order\/club-20/)
    // Triggers are started in order.
    await schedule.trigger()
    assert.equal(await runtime.count(order, { prefix: 'club-' }), 2)
  })

  await task('pause a schedule, and backfill a period', async () => {
    await tab.click('Pause')
    await tab.fill('Reason', 'a migration')
    await tab.click('Pause')
    await tab.shows('a migration')
    assert.equal(await schedule.next(), undefined)
    await tab.click('Backfill')
    await tab.fill('From', '2020-01-01T00:00')
    await tab.fill('Until', '2021-12-01T00:00')
    await tab.click('Backfill')
    await tab.shows('Last backfill: 2 ticks')
    await tab.shows('order/club-2021-03-01')
    await tab.check('schedule')
  })

  await task('change the pattern of a schedule, and resume it', async () => {
    await tab.click('Edit')
    await tab.fill('Pattern', '0 0 9 2 3 * 2099')
    await tab.click('Save')
    await tab.shows('0 0 9 2 3 * 2099')
    await tab.click('Resume')
    await tab.click('Resume')
    await tab.shows('Mar 2, 2099')
    await tab.shows('"lea"')
  })

  await task('remove a schedule', async () => {
    await tab.click('Remove')
    await tab.click('Remove')
    await tab.shows(/^Removed$/)
    await assert.rejects(schedule.trigger())
  })

  await task('see why a batch has failed', () => failedBatch(tab, fixture))
  await closePage(tab.page)
}

async function failedBatch(tab: Tab, { runtime, order }: Fixture): Promise<void> {
  await (await runtime.batch('ship-club', order, { prefix: 'club-' }, { send: { type: 'SHIP' } })).output()
  await tab.click('Batches')
  await tab.page
    .getByRole('row')
    .filter({ hasText: /Send SHIP to actors of orderDone4004/ })
    .waitFor()
  await tab.check('batches')
  await tab.click('ship-club')
  await tab.shows('its state has no transition for SHIP')
  await tab.check('one-batch')
}
