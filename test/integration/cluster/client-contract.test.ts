/** Runs the contract tests of clients against a cluster client. */
import { after, before } from 'node:test'
import { type NatsServer, startNatsServer } from '../../../runtime/testing/nats-server/start-server.js'
import { clientContract } from '../../contracts/client.contract.js'
import { clientFollowingContract } from '../../contracts/client-following.contract.js'
import { clientListingContract } from '../../contracts/client-listing.contract.js'
import { clientOperationsContract } from '../../contracts/client-operations.contract.js'
import { clusterFixture } from '../../support/cluster-fixture.js'

let server: NatsServer
before(async () => {
  server = await startNatsServer()
})
after(() => server.stop())

const fixture = clusterFixture(() => server.url)

clientContract('through a cluster', fixture)
clientFollowingContract('through a cluster', fixture)
clientListingContract('through a cluster', fixture)
clientOperationsContract('through a cluster', fixture)
