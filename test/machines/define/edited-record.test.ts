/** Edits while a `fromTransition` child runs. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { fromTransition, sendTo } from 'xstate'
import { Deploys, orderWith } from '#test/support/edited-code.js'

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
