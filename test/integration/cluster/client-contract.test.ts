/** Runs the contract tests of clients against a cluster client. */
import { after, before } from 'node:test'
import { type NatsServer, startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { clientContracts } from '#test/contracts/client-contracts.ts'
import { clusterFixture } from '#test/support/cluster-fixture.ts'

let server: NatsServer
before(async () => {
  server = await startNatsServer()
})
after(() => server.stop())

clientContracts(
  'through a cluster',
  clusterFixture(() => server.url),
)
