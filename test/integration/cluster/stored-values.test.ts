import { test } from 'node:test'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { checkStoredValues } from '#test/support/stored-values.ts'

test('every kind of value passes NATS, the stream of events and the restart of a member', async t => {
  const server = await startNatsServer()
  t.after(() => server.stop())
  await checkStoredValues(server.url)
})
