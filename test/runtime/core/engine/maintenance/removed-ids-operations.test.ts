import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineWorkflow } from '#runtime/index.ts'
import { withWallets } from '#test/support/wallets.ts'

const subscription = defineWorkflow({
  type: 'subscription',
  version: '1',
  retainMs: '1m',
  types: { events: {} as { type: 'END' } },
  *run({ receive }) {
    yield* receive('END')
  },
})

for (const operation of ['cancel', 'terminate'] as const)
  test(`a repeated ${operation} of a deleted actor does not reach its successor`, async t => {
    const { rt } = withWallets(t, [subscription])
    const ann = rt.actor(subscription, 'ann')
    const end = (id: string) =>
      rt.engine.api[operation]({ address: ann.id, reason: 'the customer has left', id })
    await ann.start()
    await end('webhook-1')
    await rt.advance('2h')
    assert.equal((await ann.start()).created, true)
    await assert.rejects(end('webhook-1'), { code: 'AlreadyExists' })
    assert.equal((await ann.getSnapshot())?.status, 'active')
    await end('webhook-2')
    assert.equal((await ann.getSnapshot())?.status, 'stopped')
  })

test('a cancellation that came too late for an actor does not reach its successor either', async t => {
  const { rt } = withWallets(t, [subscription])
  const ann = rt.actor(subscription, 'ann')
  const cancel = (id: string) =>
    rt.engine.api.cancel({ address: ann.id, reason: 'the customer has left', id })
  const endAndCancel = async (id: string) => {
    await ann.send({ type: 'END' })
    for (const _ of [1, 2]) assert.equal((await cancel(id)).handled, false)
  }
  await ann.start()
  await endAndCancel('webhook-1')
  await rt.crash()
  await rt.advance('2h')
  assert.equal((await ann.start()).created, true)
  await assert.rejects(cancel('webhook-1'), { code: 'AlreadyExists' })
  assert.equal((await ann.getSnapshot())?.status, 'active')
  // The type has had a removal by now, so each id is looked up.
  await endAndCancel('webhook-2')
})
