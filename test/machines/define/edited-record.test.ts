/** Edits while a child runs whose states the outline does not describe, such as a `fromTransition`. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { createMachine, fromTransition, sendTo } from 'xstate'
import { each } from '#runtime/index.ts'
import { Deploys, HOUR_MS, orderWith } from '#test/support/edited-code.ts'

/** Each deploy has a reducer with these fields, and adds 1 to each of them. */
async function counted(t: TestContext, ...builds: readonly string[][]): Promise<Deploys> {
  const deploys = new Deploys(t)
  for (const names of builds) {
    const counter = fromTransition(
      counts => Object.fromEntries(names.map(name => [name, counts[name]! + 1])),
      Object.fromEntries(names.map(name => [name, 0])),
    )
    await deploys.deploy(
      orderWith({
        actors: { counter },
        open: { invoke: { id: 'counter', src: 'counter' } },
        on: { COUNT: { actions: sendTo('counter', { type: 'COUNT' }) } },
      }),
    )
    await deploys.send('o', 'COUNT')
  }
  return deploys
}

test('a reducer gets a new field', async t => {
  const deploys = await counted(t, ['views'], ['views', 'clicks'])
  assert.equal(deploys.suspension('order/o/counter'), '')
  assert.deepEqual(deploys.runtime.engine.shard.host.read('order/o/counter')?.state, {
    context: { views: 2, clicks: 1 },
  })
})

test('a reducer with data in a renamed field is suspended', async t => {
  const deploys = await counted(t, ['views'], ['visits'])
  assert.match(deploys.suspension('order/o/counter'), /'views', which may have been renamed to 'visits'/)
})

test('a reducer fits an edit of its parent', async t => {
  const deploys = new Deploys(t)
  const open = { invoke: { src: fromTransition(count => count + 1, 0) } }
  await deploys.deploy(orderWith({ open }))
  await deploys.send('o')
  assert.deepEqual(deploys.waiting(orderWith({ open, on: { CANCEL: 'expired' } })).differences, [])
})

test('an item of an each continues after an edit, although no outline describes its machine', async t => {
  const deploys = new Deploys(t)
  const parcel = createMachine({
    id: 'parcel',
    initial: 'packing',
    states: { packing: { after: { [HOUR_MS]: 'sent' } }, sent: { type: 'final' } },
  })
  const actors = { ship: each(parcel) }
  const open = { invoke: { src: 'ship', input: [1], onDone: { guard: () => true, target: 'paid' } } }
  await deploys.deploy(orderWith({ actors, open }))
  await deploys.send('o')
  await deploys.deploy(orderWith({ actors, open, on: { CANCEL: 'expired' } }))
  await deploys.runtime.advance(HOUR_MS)
  assert.equal((await deploys.state('o')).value, 'paid')
})
