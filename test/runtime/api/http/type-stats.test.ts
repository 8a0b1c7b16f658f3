import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine } from 'xstate'
import { statsOfTypes } from '#runtime/api/http/type-stats.ts'
import { defineMachine } from '#runtime/index.ts'
import { withWallets } from '#test/support/wallets.ts'

const fail = () => {
  throw new Error('no metrics')
}
const machine = createMachine({ id: 'meter', on: { PING: { actions: fail } } })
const meter = defineMachine({ machine, version: '1', create: () => undefined })

test('a notice counts as one dead letter, however often its trouble has occurred', async t => {
  const { rt } = withWallets(t, [meter])
  for (const _ of [1, 2, 3]) await rt.actor(meter, 'a').send({ type: 'PING' })
  await rt.advance('1m')
  assert.equal((await rt.problems())[0]?.count, 3)
  const guard = { onlyTypes: async () => ['meter'] }
  assert.equal((await statsOfTypes(rt.engine.api, guard as never, {} as never)).deadLetters, 1)
})
