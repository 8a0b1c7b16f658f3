/** An operator's tasks with selected rows in the view Find. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import type { Fixture } from '#test/support/console/fixture.ts'
import { until } from '#test/support/until.ts'

export async function selectionTasks(t: TestContext, fixture: Fixture): Promise<void> {
  const { runtime, order, shipment, failures } = fixture
  const read = async (path: string) => Object(await (await fetch(`${fixture.url}/-/api${path}`)).json())

  await t.test('retry a retrying and a failed actor, once, although the responses are lost', async t => {
    await fixture.failingOrders('max', ['picked-1'])
    failures.set('Pier 3', new Error('the pier is closed'))
    const parcel = runtime.actor(shipment, 'picked-2')
    await parcel.start({ address: 'Pier 3' })
    await assert.rejects(parcel.output())
    const tab = await fixture.open(t, '#/find?q=picked-')
    await tab.shows('the pier is closed')
    await tab.click(tab.page.getByLabel('Select all on this page'))
    if (!fixture.isCluster) await tab.check('selection')
    await tab.click('Retry')
    await tab.fill('Reason', 'once more')
    await tab.loseResponse(/picked-1\/retry\?/)
    await tab.loseResponse(/picked-2\/retry\?/)
    await tab.click('Retry 2')
    await tab.shows('0 of 2 actors confirmed')
    // Both have failed again, so a new command would retry them again.
    await until(
      async () => (await read('/actors/order/picked-1')).actor.pending[0].attempt === 3 || undefined,
    )
    await assert.rejects(parcel.output())
    if (!fixture.isCluster) await tab.check('selection-dialog')
    await tab.click('Retry 2')
    await tab.shows('Retried 2 actors.')
    for (const actor of ['order&key=picked-1', 'shipment&key=picked-2']) {
      const { records } = await read(`/audit?type=${actor}`)
      assert.deepEqual(
        records.map(({ reason }: { reason: string }) => reason),
        ['once more'],
      )
    }
  })

  if (fixture.isCluster) return
  const orders = ['nia-1', 'nia-2', 'nia-3'].map(key => runtime.actor(order, key))
  for (const one of orders) await one.start({ customer: 'nia', total: 900 })

  await t.test('correct a misspelled attribute, and cancel one of the orders', async t => {
    const tab = await fixture.open(t, '#/find?q=custmer=nia')
    await tab.click('Did you mean customer?')
    await tab.click(tab.page.getByLabel('Select order/nia-1'))
    await tab.click('Cancel')
    await tab.fill('Reason', 'ordered twice')
    await tab.click('Cancel 1')
    await tab.shows('Canceled 1 actor.')
    assert.equal((await orders[0]!.getSnapshot())!.value, 'canceled')
  })

  await t.test('send an event to orders, and see which did not take it', async t => {
    await orders[1]!.send({ type: 'APPROVE', by: 'kim' })
    const tab = await fixture.open(t, '#/find?q=nia-')
    await tab.click(tab.page.getByLabel('Select all on this page'))
    await tab.click('Send event')
    await tab.page.getByLabel('Event', { exact: true }).selectOption('REJECT')
    await tab.click('Send to 2')
    await tab.shows(/1 of 2 actors confirmed.*\sorder\/nia-2: the actor did not take REJECT/)
    assert.equal((await orders[2]!.getSnapshot())!.value, 'canceled')
  })
}
