/** Runs the contract tests of clients against a cluster client. */
import { after, before } from 'node:test'
import { type NatsServer, startNatsServer } from '#runtime/tools/testing/nats-server/start-server.js'
import { clientContracts } from '#test/contracts/client-contracts.js'
import { clusterFixture } from '#test/support/cluster-fixture.js'

let server: NatsServer
before(async () => {
  server = await startNatsServer()
})
after(() => server.stop())

clientContracts(
  'through a cluster',
  clusterFixture(() => server.url),
)
