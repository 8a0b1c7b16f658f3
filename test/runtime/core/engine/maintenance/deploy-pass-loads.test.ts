/** The deploy pass, the operation `adoptEdit` and the backfill of the index share one load of each actor. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { SqliteJournal } from '#journal/sqlite/sqlite-journal.ts'
import { DeployPass } from '#runtime/core/engine/maintenance/deploy-pass.ts'
import type { AnyDefinition } from '#runtime/index.ts'
import { Deploys, HOUR_MS, orderWith } from '#test/support/edited-code.ts'

/** More than two pages. */
const ORDERS = 150
const TAGGED = { open: { tags: 'unpaid' }, context: { note: '' } }
const tagged = orderWith(TAGGED)
const withTimer = orderWith({
  open: { tags: 'unpaid', after: { [HOUR_MS]: 'paid', [10 * HOUR_MS]: 'expired' } },
})

async function withOrders(t: TestContext): Promise<Deploys> {
  const site = new Deploys(t)
  await site.deploy(orderWith())
  await Promise.all(
    Array.from({ length: ORDERS }, (_, n) => site.actor(`o-${n}`).start(undefined, { id: 'start' })),
  )
  await site.runtime.advance('1m')
  return site
}

/** Returns a function that gives the number of times that an order's record has been read from now on. */
function countReads(t: TestContext): () => number {
  const { mock } = t.mock.method(SqliteJournal.prototype, 'read')
  return () => mock.calls.filter(({ arguments: [address] }) => address.startsWith('order/')).length
}

const countUnpaid = (site: Deploys, definition: AnyDefinition) =>
  site.runtime.count(definition, { tag: 'unpaid' } as never)

for (const [edit, definition, entries] of [
  ['a tag', tagged, 0],
  ['a timer', withTimer, ORDERS],
] as const)
  test(`the deploy of ${edit} loads each actor once, and indexes it`, async t => {
    const site = await withOrders(t)
    const reads = countReads(t)
    await site.deploy(definition)
    await site.runtime.advance('1m')
    assert.equal(reads(), ORDERS)
    assert.equal(site.runtime.engine.shard.journal.position, ORDERS + entries)
    assert.equal(await countUnpaid(site, definition), ORDERS)
  })

test('the backfill waits for a slow pass, instead of loading the actors too', async t => {
  const site = await withOrders(t)
  const reads = countReads(t)
  const heldUp = t.mock.getter(DeployPass.prototype, 'canAdvance', () => false)
  await site.deploy(tagged)
  await site.runtime.advance('1s')
  assert.equal(reads(), 0)
  heldUp.mock.restore()
  site.runtime.engine.shard.host.wake()
  await site.runtime.advance('1m')
  assert.deepEqual([reads(), await countUnpaid(site, tagged)], [ORDERS, ORDERS])
})

test('the backfill does not wait for a pass that is paused', async t => {
  const site = await withOrders(t)
  await site.runtime.pause()
  await site.runtime.deploy({ actors: [tagged] })
  await site.runtime.advance('1m')
  assert.equal(await countUnpaid(site, tagged), ORDERS)
})

test("an actor that is erased and started again after its visit does not get the erased one's attributes", async t => {
  const site = await withOrders(t)
  const attributes = ({ context }: { context: { total: number } }) => ({ total: context.total })
  const raised = orderWith({ ...TAGGED, context: { note: '', total: 6 }, options: { attributes } })
  await site.deploy(raised)
  await site.actor('o-0').erase()
  await site.actor('o-0').start(undefined, { id: 'again' })
  site.runtime.engine.shard.journal.materialize()
  await site.runtime.advance('1m')
  assert.equal(await site.runtime.count(raised, { where: { total: 6 }, complete: true } as never), 1)
})
