/** An operator retries, dismisses and cancels actors, in a runtime of its own that redacts an attribute. */

import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { createMachine } from 'xstate'
import { createRuntime, defineMachine, defineWorkflow } from '#runtime/index.ts'
import { type Fixture, serve } from '#test/support/console/fixture.ts'
import { Tab } from '#test/support/console/tab.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { Outside } from '#test/support/retry-fixture.ts'
import { until } from '#test/support/until.ts'

const outside = new Outside()
const bugs = new Set(['buggy'])
const order = defineWorkflow({
  type: 'order',
  version: '1',
  attributes: () => ({ card: '4242' }),
  actors: { charge: outside.activity(), markFailed: outside.activity() },
  *run({ charge, markFailed, key }) {
    try {
      yield* charge(key)
    } catch (error) {
      yield* markFailed('mark')
      throw error
    }
    if (bugs.has(key)) throw new TypeError('the address has no city')
  },
})
const machine = createMachine({
  initial: 'paid',
  states: { paid: { on: { CANCEL: 'refunded' } }, refunded: {} },
})
const ticket = defineMachine({ type: 'ticket', version: '1', machine })
const booking = defineMachine({ type: 'booking', version: '1', machine, cancelEvent: { type: 'CANCEL' } })

async function startShop(t: TestContext, { browser }: Fixture) {
  const { path, remove } = temporaryDirectory()
  const runtime = await createRuntime({
    authorize: () => true,
    actors: [order, ticket, booking],
    path,
    redact: ['card'],
    logger: { warn() {}, error() {} },
  })
  const [url, context] = [
    await serve(t, runtime.console),
    await browser.newContext({ reducedMotion: 'reduce' }),
  ]
  t.after(() => context.close().finally(() => runtime.stop().finally(remove)))
  return { runtime, open: (t: TestContext, link: string) => Tab.open(t, context, `${url}/#/${link}`) }
}

async function longKeyTask(t: TestContext, { runtime, open }: Awaited<ReturnType<typeof startShop>>) {
  const key = 'eu-west-7f3c2a10-5b1e-4c8d-9a6f-0e2d4b6c8a1f-row-12-seat-4'
  await runtime.actor(ticket, key).start(undefined)
  const tab = await open(t, `actors/ticket/${key}`)
  await tab.shows('Terminate')
  assert.equal(await tab.page.evaluate("document.querySelector('h1 bdi').getClientRects().length"), 1)
  await tab.check('long-key')
}

export async function repairTasks(t: TestContext, fixture: Fixture): Promise<void> {
  if (fixture.isCluster) return
  const { runtime, open } = await startShop(t, fixture)
  await t.test('the buttons make room for a long key', t => longKeyTask(t, { runtime, open }))
  const failed = async (key: string) => {
    outside.down.add(key)
    await runtime.actor(order, key).start(undefined, { until: 'done' })
    outside.repair()
  }
  const done = (key: string) =>
    until(async () => (await runtime.actor(order, key).getSnapshot())?.status === 'done' || undefined)
  for (const [key, link, button] of [
    ['page', 'actors/order/page', 'Retry'],
    ['problem', 'problems', 'Retry all'],
    ['batch', 'find?type=order&status=error', /Run a batch/],
  ] as const)
    await t.test(`retry from the ${key}, with a harmless step`, async t => {
      await failed(key)
      const tab = await open(t, link)
      await tab.click(button)
      await tab.click(tab.page.getByLabel('markFailed is harmless'))
      await tab.shows('1 actor will resume')
      await tab.check(`repair-${key}`)
      await tab.click(key === 'batch' ? 'Retry 1' : 'Retry')
      await done(key)
    })
  await t.test('find a failed order by the beginning of its key, and dismiss it', async t => {
    await failed('settled')
    const tab = await open(t, 'find')
    await tab.fill('Key or attributes', 'sett')
    await tab.click(tab.page.getByRole('listbox').getByText('settled'))
    await tab.click('Terminate')
    await tab.fill('Reason', 'settled by hand')
    await tab.check('repair-dismiss')
    await tab.click('Terminate')
    await tab.shows('The actor is terminated.')
    await assert.rejects(runtime.actor(order, 'settled').retry(), /it was terminated/)
  })
  await t.test('retry a suspended order', async t => {
    await runtime.actor(order, 'buggy').start()
    const tab = await open(t, 'problems?kind=suspended')
    await tab.shows('Wait until the cause is fixed')
    await tab.click('order/buggy')
    await tab.shows('by a bug (TypeError)')
    await tab.shows('the address has no city')
    await tab.check('repair-suspended')
    bugs.clear()
    await tab.click('Retry')
    await done('buggy')
  })
  for (const [definition, text] of [
    [ticket, 'will not clean up'],
    [booking, 'gets CANCEL, and cleans up'],
  ] as const)
    await t.test(`Cancel says that a ${definition.type} ${text}`, async t => {
      await runtime.actor(definition, 'k').start(undefined)
      const isBatch = definition === booking
      const tab = await open(t, isBatch ? 'find?type=booking' : 'actors/ticket/k')
      for (const button of isBatch ? [/Run a batch/, 'Cancel actors'] : ['Cancel']) await tab.click(button)
      await tab.shows(text)
      await tab.check(`repair-${definition.type}`)
    })
}
