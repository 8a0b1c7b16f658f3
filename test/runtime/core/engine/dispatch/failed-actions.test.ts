import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setup } from 'xstate'
import { OLDEST_WRITTEN_FORMAT } from '#actors/model/formats.ts'
import { defineMachine } from '#runtime/index.ts'
import { deadLetters } from '#test/support/engine-fixture.ts'
import { withWallets } from '#test/support/wallets.ts'

let failures = 0
const machine = setup({
  actions: {
    sendVoucher: async () => {
      throw new Error(`status ${500 + (failures++ % 4)}`)
    },
    count: () => {
      throw new Error('no metrics')
    },
  },
}).createMachine({
  id: 'order',
  initial: 'open',
  on: { PING: { actions: 'count' } },
  states: { open: { on: { PAID: 'delivered' } }, delivered: { entry: 'sendVoucher' } },
})
const order = defineMachine({ machine, version: '1', create: () => undefined })

function orders(t: TestContext, format?: () => number) {
  const { rt } = withWallets(t, [order], {}, format)
  return {
    rt,
    async send(type: string, keys: readonly string[]) {
      await Promise.all(keys.map(key => rt.actor(order, key).send({ type })))
      await rt.advance('1m')
    },
    counts: async () => (await rt.problems()).map(({ activity, count }) => `${activity} ${count}`),
  }
}

const keysFrom = (from: number, length: number) => Array.from({ length }, (_, index) => `o-${from + index}`)

test('each action that throws is one problem, with its count and its newest actors, until it is dropped', async t => {
  const { rt, send, counts } = orders(t)
  await send('PAID', keysFrom(0, 30))
  await rt.crash()
  await send('PAID', keysFrom(30, 100))
  for (const _ of [1, 2]) await send('PING', ['o-1'])
  assert.equal((await rt.actor(order, 'o-1').getSnapshot())?.value, 'delivered')
  assert.deepEqual(await counts(), ['$action:sendVoucher 130', '$action:count 2'])

  const notices = [...rt.engine.shard.journal.deadLetters(undefined, 200)]
  const [ofCount] = notices.splice(-1)
  assert.deepEqual(
    new Set(notices.map(({ command }) => command.target)),
    new Set(keysFrom(30, 100).map(key => `order/${key}`)),
  )
  const thrown = { name: 'Error', message: 'no metrics' }
  assert.deepEqual(ofCount?.error.details, { action: 'count', thrown, count: 2, fromSeq: 3, toSeq: 4 })
  await assert.rejects(rt.deadLetters.retry(ofCount.id), { code: 'NotHandled' })
  await Promise.all(notices.map(({ id }) => rt.deadLetters.drop(id)))
  assert.deepEqual(await counts(), ['$action:count 2'])
})

test('an erasure leaves no notice that names its actor', async t => {
  const { rt, send } = orders(t)
  await send('PAID', ['ann', 'bob'])
  await rt.actor(order, 'ann').erase()
  assert.deepEqual(
    [deadLetters(rt).length, JSON.stringify(deadLetters(rt)).includes('order/ann')],
    [1, false],
  )
})

test('a store that is held at the format of 2.0 gets no notice', async t => {
  const { send, counts } = orders(t, () => OLDEST_WRITTEN_FORMAT)
  await send('PAID', ['ann'])
  assert.deepEqual(await counts(), [])
})
