import { test } from 'node:test'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { nextActorContract } from '#test/contracts/next-actor.contract.ts'

test('readers in a cluster tell a deleted actor from the next one', async t => {
  const server = await startNatsServer()
  t.after(() => server.stop())
  await t.test('with exported events', t => nextActorContract(t, { servers: server.url, name: 'exported' }))
  await t.test('without', t => nextActorContract(t, { servers: server.url, name: 'unexported' }, false))
})
