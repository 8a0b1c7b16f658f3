import { after, before, test } from 'node:test'
import { type NatsServer, startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { grantsContract } from '#test/contracts/grants.contract.ts'

let server: NatsServer
before(async () => {
  server = await startNatsServer()
})
after(() => server.stop())

for (const name of ['member', 'client'])
  test(`a customer of a cluster's ${name}`, t =>
    grantsContract(t, name === 'client', { servers: server.url, name }))
