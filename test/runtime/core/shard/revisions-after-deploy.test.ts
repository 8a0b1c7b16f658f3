/** Fix the bug, deploy, and reset the damaged actor. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign } from 'xstate'
import { limits } from '#actors/limits/limits.ts'
import { coversState } from '#runtime/core/engine/step/entry.ts'
import { defineStore } from '#runtime/index.ts'
import { Deploys, LARGE, orderWith } from '#test/support/edited-code.ts'

const RARELY = 1000
const reason = 'the bug is fixed'

const machineWith = (discounted: () => number, context: object, guard = () => true) =>
  orderWith({
    context,
    on: {
      ADD: { actions: assign({ total: ({ context }) => context.total + 1 }) },
      DISCOUNT: { guard, actions: assign({ total: discounted }) },
    },
  })
const storeWith = (discounted: () => number, context: object) =>
  defineStore({
    type: 'order',
    version: '1',
    store: {
      context: { total: 5, ...context },
      on: {
        ADD: context => ({ ...context, total: context.total + 1 }),
        DISCOUNT: context => ({ ...context, total: discounted() }),
      },
    },
  })
const always = (total: number) => () => total
const [wrong, right] = [() => -1, () => 3]

/** The code before and after each fix. */
const FIXES = {
  'an assign': (context: object) => [machineWith(wrong, context), machineWith(right, context)],
  'a constant': (context: object) => [machineWith(always(-1), context), machineWith(always(3), context)],
  'a guard': (context: object) => [machineWith(right, context, () => false), machineWith(right, context)],
  "a store's helper": (context: object) => [storeWith(wrong, context), storeWith(right, context)],
}

for (const [what, codeWith] of Object.entries(FIXES))
  for (const isProven of [true, false])
    test(`after the fix of ${what}, a reset takes ${isProven ? 'a waiting state' : 'an inferred state if asked to'}`, async t => {
      const [faulty, fixed] = codeWith(isProven ? {} : LARGE)
      const site = new Deploys(t)
      await site.deploy(faulty!, limits.digestEvery)
      await site.send('o', 'ADD', 'DISCOUNT')
      await site.deploy(fixed!, limits.digestEvery)
      const order = site.actor('o')
      const then = (await order.getSnapshot({ atSeq: 2 }))!
      assert.deepEqual([then.context.total, then.inferred ?? false], [6, !isProven])
      if (!isProven) await assert.rejects(order.reset({ toSeq: 2, reason }), /get --at 2.*acceptInferred/)
      const options = isProven ? {} : { acceptInferred: true }
      assert.equal((await order.fork('copy', { atSeq: 2, ...options })).snapshot.context.total, 6)
      const reset = { toSeq: 2, reason, id: site.id, ...options }
      assert.equal((await order.reset(reset)).snapshot.context.total, 6)
      assert.equal((await order.ask({ type: 'DISCOUNT' }, { id: site.id })).snapshot.context.total, 3)
      assert.equal((await order.reset(reset)).duplicate, true)
    })

test('acceptInferred takes no state that the journal contradicts', async t => {
  const site = new Deploys(t)
  await site.deploy(machineWith(wrong, {}), RARELY)
  await site.send('o', 'DISCOUNT', 'PAY')
  await site.deploy(machineWith(right, {}), RARELY)
  // Entry 3 has a call in progress, so only the digests around it tell.
  for (const toSeq of [2, 3])
    await assert.rejects(
      site.actor('o').reset({ toSeq, reason, rerun: true, acceptInferred: true }),
      /cannot be rebuilt/,
    )
  await assert.rejects(site.actor('o').reset({ toSeq: 1, reason, acceptInferred: 'no' as never }), {
    code: 'InvalidEvent',
  })
})

test('only the first 64 entries pay for a digest, and in a large state only those that change its value', async t => {
  for (const [context, expected] of [
    [{}, 64],
    [LARGE, 1],
  ] as const) {
    const site = new Deploys(t)
    await site.deploy(machineWith(right, context), RARELY)
    await site.send('o', ...Array(70).fill('ADD'))
    assert.equal(
      site.runtime.engine.shard.journal.entries('order/o', 0, 100).filter(coversState).length,
      expected,
    )
  }
})
