/** The option `internalEvents`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine, raise, sendParent, sendTo, setup } from 'xstate'
import { limits } from '#actors/limits/limits.ts'
import { verifyJournal } from '#runtime/core/engine/index.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { defineMachine, defineWorkflow } from '#runtime/index.ts'
import { deadLetters } from '#test/support/engine-fixture.ts'
import { withWallets } from '#test/support/wallets.ts'

const machine = setup({
  types: {
    events: {} as
      | { type: 'PAY' }
      | { type: 'order.paid' }
      | { type: 'order.packed' }
      | { type: 'order.sent' },
  },
}).createMachine({
  id: 'order',
  initial: 'open',
  states: {
    open: { on: { PAY: { actions: raise({ type: 'order.paid' }) }, 'order.paid': 'paid' } },
    paid: { entry: raise({ type: 'order.packed' }, { delay: 5 }), on: { 'order.packed': 'packed' } },
    packed: { entry: sendTo(({ self }) => self, { type: 'order.sent' }), on: { 'order.sent': 'sent' } },
    sent: {},
  },
})
const order = defineMachine({ machine, version: '1', internalEvents: ['order.*'] })

for (const executor of ['compiled', 'reference'] as const)
  test(`only the machine itself may raise them: ${executor}`, async t => {
    const own = defineMachine({ machine, version: '1', internalEvents: ['order.*'], executor })
    const { rt } = withWallets(t, [own])
    const handle = rt.actor(own, 'o')
    for (const options of [{ start: {} }, {}, { delayMs: 1 }]) {
      // @ts-expect-error the handle's type leaves it out
      await assert.rejects(handle.send({ type: 'order.paid' }, options), { code: 'InvalidEvent' })
      await handle.start()
    }
    const { api } = rt.engine.service
    assert.match((await api.why({ address: handle.id }))!.sentence, /^[^.]*PAY$/)
    assert.deepEqual((await api.definition({ type: 'order' })).events, [{ type: 'PAY' }])
    await handle.send({ type: 'PAY' })
    await rt.advance(5)
    assert.equal((await handle.getSnapshot())?.value, 'sent')
  })

test('those of a parent or child become dead letters', async t => {
  const teller = createMachine({ entry: sendParent({ type: 'shop.closed' }) })
  const parent = setup({ actors: { order: order.machine, teller } }).createMachine({
    id: 'shop',
    invoke: [{ id: 'order', src: 'order' }, { src: 'teller' }],
    on: { CHEAT: { actions: sendTo('order', { type: 'order.paid' }) }, 'shop.closed': { actions: () => {} } },
  })
  const shop = defineMachine({ machine: parent, version: '1', internalEvents: ['shop.closed'] })
  const { rt } = withWallets(t, [shop])
  await rt.actor(shop, 's').send({ type: 'CHEAT' }, { start: {} })
  await rt.advance(1)
  const letters = deadLetters(rt).map(({ command, error }) => `${command.target} ${error.code}`)
  assert.deepEqual(letters.sort(), ['shop/s InvalidEvent', 'shop/s/order InvalidEvent'])
})

test('a machine keeps them if a workflow lists its definition under actors', async t => {
  const shop = defineWorkflow({
    type: 'shop',
    version: '1',
    actors: { order },
    *run({ order }) {
      yield* order()
    },
  })
  const { rt } = withWallets(t, [shop])
  const handle = rt.actor(shop, 's')
  await handle.start()
  await rt.advance(1)
  // @ts-expect-error the handle's type leaves it out
  await assert.rejects(handle.child(order, 'order').send({ type: 'order.paid' }), { code: 'InvalidEvent' })
})

test('one that was sent before the option still replays', async t => {
  const earlier = defineMachine({ machine, version: '1' })
  const { rt } = withWallets(t, [earlier])
  await rt.actor(earlier, 'o').send({ type: 'order.paid' }, { start: {} })
  const { differences, entries } = verifyJournal(rt.engine.shard.journal, new Bindings([order]), limits)
  assert.deepEqual([differences, entries], [[], 2])
})
