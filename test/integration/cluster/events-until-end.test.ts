import { test } from 'node:test'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { eventsUntilEndContract } from '#test/contracts/events-until-end.contract.ts'

test("events with until: 'done' of a cluster", async t => {
  const server = await startNatsServer()
  t.after(() => server.stop())
  await t.test('for each kind of reader', t =>
    eventsUntilEndContract(t, { servers: server.url, name: 'imports' }),
  )
})
