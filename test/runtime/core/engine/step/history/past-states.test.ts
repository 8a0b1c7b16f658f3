import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign } from 'xstate'
import { Deploys, orderWith } from '#test/support/edited-code.ts'

const adding = (total: (args: { context: { total: number } }) => number) =>
  orderWith({ on: { ADD: { actions: assign({ total }) } } })

for (const digestEvery of [1, 3, 1000])
  test(`a changed assign invents no past state, with a digest every ${digestEvery} entries`, async t => {
    const site = new Deploys(t)
    const totalAt = async (atSeq: number) => (await site.actor('o').getSnapshot({ atSeq }))?.context.total
    const totalsAfter = async (seq: number) => {
      const totals = []
      for await (const { snapshot } of site.runtime.engine.service.states('order/o', seq))
        totals.push(Object(snapshot.context).total)
      return totals
    }
    await site.deploy(
      adding(({ context }) => context.total + 1),
      digestEvery,
    )
    await site.send('o', 'ADD', 'ADD', 'ADD', 'ADD')
    await site.deploy(
      adding(({ context }) => 1 + context.total),
      digestEvery,
    )
    assert.equal(await totalAt(3), 7)
    assert.deepEqual(await totalsAfter(2), [7, 8, 9])

    await site.deploy(
      adding(({ context }) => context.total + 100),
      digestEvery,
    )
    const reset = (toSeq: number) => site.actor('o').reset({ toSeq, reason: 'a test', id: site.id })
    await assert.rejects(totalAt(3), { code: 'Unavailable' })
    await assert.rejects(reset(3), { code: 'Unavailable' })
    assert.deepEqual(await totalsAfter(2), [9])

    await site.send('o', 'ADD', 'ADD', 'ADD')
    await reset(7)
    assert.deepEqual(await totalsAfter(6), [209, 309, 209])
    assert.equal(await totalAt(8), 309)
    await assert.rejects(totalAt(3), { code: 'Unavailable' })
  })
