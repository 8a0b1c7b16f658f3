/** Dates, large integers and blobs on their way into and out of the page, and the steps of parallel states. */
import assert from 'node:assert/strict'
import { text } from 'node:stream/consumers'
import type { TestContext } from 'node:test'
import { setup } from 'xstate'
import { z } from 'zod'
import { activity, createRuntime, defineMachine } from '#runtime/index.ts'
import { type Fixture, serve } from '#test/support/console/fixture.ts'
import { Tab } from '#test/support/console/tab.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { NEVER_MS, testLimits } from '#test/support/timeouts.ts'
import { untilEqual } from '#test/support/until.ts'

const Invoice = z.object({
  ledger: z.bigint(),
  due: z.date(),
  cents: z.number(),
  fee: z.number().transform(euros => euros * 100),
  $note: z.string(),
  more: z.any(),
  period: z.any(),
})
type Invoice = z.output<typeof Invoice>

const invoice = defineMachine({
  version: '1',
  input: Invoice,
  machine: setup({
    types: { input: {} as Invoice, context: {} as Invoice },
    actors: { post: activity(async () => 'posted') },
  }).createMachine({
    id: 'invoice',
    type: 'parallel',
    context: ({ input }) => input,
    states: {
      mail: { invoke: { id: 'letter', src: 'post' }, after: { [NEVER_MS]: {} } },
      books: { invoke: { id: 'entry', src: 'post' } },
    },
  }),
})

export async function valueTasks(t: TestContext, { isCluster, browser }: Fixture): Promise<void> {
  if (isCluster) return
  const { path, remove } = temporaryDirectory()
  const runtime = await createRuntime({ authorize: () => true, actors: [invoice], path, limits: testLimits })
  t.after(() => runtime.stop().then(remove))
  await using context = await browser.newContext({
    timezoneId: 'Asia/Tokyo',
    permissions: ['clipboard-read', 'clipboard-write'],
  })
  const url = `${await serve(t, runtime.console)}/#/actors/invoice/i-1`
  const more = new File(['a scan'], 'scan.txt', { type: 'text/plain' })
  const input = {
    ledger: 3544790567247868102n,
    due: new Date('2030-03-01T09:00:00.250Z'),
    cents: 5,
    fee: 2,
    $note: 'x',
    more,
    period: Temporal.PlainYearMonth.from('2030-02'),
  }
  await runtime.actor(invoice, 'i-1').start(input)

  await t.test('copy an id, download a blob, and see each step under its own state', async t => {
    const tab = await Tab.open(t, context, url)
    await tab.click('Copy period')
    await tab.shows('Copied.')
    assert.equal(await tab.page.evaluate('navigator.clipboard.readText()'), '2030-02')
    await tab.click('Copy ledger')
    await untilEqual(() => tab.page.evaluate('navigator.clipboard.readText()'), '3544790567247868102')
    const [file] = await Promise.all([tab.page.waitForEvent('download'), tab.click('Download')])
    assert.deepEqual(
      [file.suggestedFilename(), await text(await file.createReadStream())],
      ['scan.txt', 'a scan'],
    )
    await tab.page.getByRole('option', { name: /Timer/ }).waitFor()
    assert.match(
      (await tab.page.locator('.timeline-name').allTextContents()).join(),
      /State mail.*Activity post.*Timer.*State books.*Activity post/,
    )
    await tab.check('values')
  })

  await t.test('start one like this, once, with another date and no rounded number', async t => {
    const tab = await Tab.open(t, context, url)
    await tab.click('Start one like this')
    const field = (name: string) => tab.page.getByRole('dialog').getByLabel(name)
    assert.equal(await field('due').inputValue(), '2030-03-01T18:00:00.25')
    const blob = await field('more').inputValue()
    await tab.shows(/Enter again.*: fee\./)
    assert.equal(await field('fee').inputValue(), '')
    await field('fee').fill('3')
    await field('Key').fill('i-2')
    await field('due').fill('2031-01-01T08:30')
    await field('cents').fill('9007199254740993')
    await field('more').fill('["9007199254740995", 9007199254740997]')
    await tab.click('Start')
    await tab.shows('too many digits for a number')
    await tab.shows('9007199254740997 would be rounded')
    await tab.check('start-like')
    await field('cents').fill('5')
    await field('more').fill(blob)
    await tab.loseResponse(/\/start\?/)
    await tab.click('Start')
    await tab.shows('Check that it is running')
    await tab.click('Start')
    await tab.page.waitForURL(/i-2$/)
    const { context: got } = (await runtime.actor(invoice, 'i-2').getSnapshot())!
    assert.ok(got.period instanceof Temporal.PlainYearMonth && got.period.equals(input.period))
    assert.deepEqual(
      { ...got, more: await got.more.text() },
      { ...input, fee: 300, due: new Date('2030-12-31T23:30:00Z'), more: 'a scan' },
    )
  })
}
