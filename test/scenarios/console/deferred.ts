/**
 * Events that a busy machine defers. It has a runtime of its own, so that the shop stays as the other tasks expect it.
 */
import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import type { TestContext } from 'node:test'
import { setup } from 'xstate'
import { activity, createRuntime, defineMachine } from '#runtime/index.ts'
import { type Fixture, serve } from '#test/support/console/fixture.ts'
import { Tab } from '#test/support/console/tab.ts'
import { bookingWith } from '#test/support/early-booking.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'

const gateway = new EventEmitter()
const charge = activity(({ actor, signal }) => once(gateway, actor.key, { signal }), {
  attemptMs: 10 * TIMEOUT_MS,
})
const machine = setup({ actors: { charge } }).createMachine({
  id: 'booking',
  initial: 'charging',
  on: { 'booking.expired': '.canceled' },
  states: {
    charging: { invoke: { id: 'charge', src: 'charge', onDone: 'unconfirmed' } },
    unconfirmed: { on: { CONFIRM: 'confirmed' } },
    confirmed: { on: { CANCEL: 'canceled', CHECK_IN: 'staying' } },
    staying: {},
    canceled: { type: 'final' },
  },
})
const booking = defineMachine({
  machine,
  version: '1',
  cancelEvent: { type: 'CANCEL' },
  defer: ['CONFIRM', 'CANCEL'],
  internalEvents: ['booking.*'],
})

const option = defineMachine({
  type: 'option',
  machine,
  version: '1',
  cancelEvent: { type: 'booking.expired' },
  internalEvents: ['booking.*'],
})

const refunded = bookingWith({ type: 'refunded' }).booking

export async function deferredTasks(t: TestContext, { browser, isCluster }: Fixture): Promise<void> {
  if (isCluster) return
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using runtime = await createRuntime({
    authorize: () => true,
    actors: [booking, option, refunded],
    path,
    logger: listeningLogger(),
    limits: testLimits,
  })
  await using context = await browser.newContext()
  const url = `${await serve(t, runtime.console)}/admin/console#/find?type=booking`
  for (const key of ['b-1', 'b-2']) await runtime.actor(booking, key).start()

  await t.test('a busy machine refuses one event, and holds another', async t => {
    const tab = await Tab.open(t, context, url)
    await tab.click(/b-1$/)
    await tab.click('Send event')
    await tab.fill('Type', 'CHECK_IN')
    await tab.click('Send')
    await tab.shows(/cannot take 'CHECK_IN' yet/)
    await tab.fill('Type', 'CONFIRM')
    await tab.click('Send')
    await tab.shows(/CONFIRM is held/)
  })

  await t.test('it holds a cancellation too, and shows both until its call ends', async t => {
    const tab = await Tab.open(t, context, url)
    await tab.click(/b-1$/)
    await tab.click('Cancel')
    await tab.shows(/While it is busy, it holds the cancellation/)
    await tab.fill('Reason', 'the guest is ill')
    await tab.click('Cancel the actor')
    await tab.shows(/The cancellation is held/)
    await tab.shows(/it has deferred CONFIRM, a cancellation/)
    await tab.page.getByText('held', { exact: true }).nth(1).waitFor()
    assert.equal(await tab.page.getByRole('button', { name: 'booking.expired', exact: true }).count(), 0)
    await tab.check('deferred-events')
    gateway.emit('b-1')
    await tab.page.getByRole('list', { name: 'How it ended' }).waitFor()
    await tab.check('deferred-events-applied')
  })

  await t.test('a selection says how many actors hold its event', async t => {
    const tab = await Tab.open(t, context, url)
    await tab.click(tab.page.getByRole('checkbox', { name: /b-2/ }))
    await tab.click('Send event')
    await tab.page.getByLabel('Event', { exact: true }).selectOption('CONFIRM')
    await tab.click('Send to 1')
    await tab.shows(/It is held for 1 actor/)
    gateway.emit('b-2')
    await runtime.actor(booking, 'b-2').waitFor('confirmed')
  })

  await t.test('a cancellation that the state ignores is no success', async t => {
    await runtime.actor(booking, 'b-2').send({ type: 'CHECK_IN' })
    const tab = await Tab.open(t, context, url)
    await tab.click(/b-2$/)
    await tab.click('Cancel')
    await tab.fill('Reason', 'too late')
    await tab.click('Cancel the actor')
    await tab.shows(/did not take the cancellation/)
  })

  await t.test('an internal cancelEvent cleans up, without a warning', async t => {
    await runtime.actor(option, 'o-1').start()
    const tab = await Tab.open(t, context, url.replace('type=booking', 'type=option'))
    await tab.click(/o-1$/)
    await tab.click('Cancel')
    await tab.shows(/gets booking.expired, and cleans up/)
    await tab.fill('Reason', 'not needed')
    await tab.click('Cancel the actor')
    await runtime.actor(option, 'o-1').waitFor('canceled')
  })

  await t.test('double clicks have no "Retry all"', async t => {
    const handle = runtime.actor(refunded, 'r-1')
    await handle.send({ type: 'WAIT' }, { start: {} })
    await Promise.all([5, 5].map(cents => handle.send({ type: 'REFUND', cents }, { delayMs: 1 })))
    const tab = await Tab.open(t, context, url.replace('find?type=booking', 'problems?kind=deadLetter'))
    await tab.shows(/ignored as a double click/)
    assert.equal(await tab.page.getByRole('button', { name: 'Retry all' }).count(), 0)
  })
}
