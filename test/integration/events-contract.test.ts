import { after, before } from 'node:test'
import { type NatsServer, startNatsServer } from '#runtime/tools/testing/nats-server/start-server.js'
import { eventsContract } from '#test/contracts/events.contract.js'

let server: NatsServer
before(async () => {
  server = await startNatsServer()
})
after(() => server.stop())

eventsContract('events of an embedded runtime')
eventsContract('events of a cluster', () => server.url)
