import { after, before } from 'node:test'
import { type NatsServer, startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { eventsContract } from '#test/contracts/events.contract.ts'

let server: NatsServer
before(async () => {
  server = await startNatsServer()
})
after(() => server.stop())

eventsContract('events of an embedded runtime')
eventsContract('events of a cluster', () => server.url)
