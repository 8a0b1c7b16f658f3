/** Runs the contract tests of workflows in a cluster. */
import { after, before } from 'node:test'
import { type NatsServer, startNatsServer } from '../../../runtime/testing/nats-server/start-server.js'
import { workflowContract } from '../../contracts/workflow.contract.js'
import { clusterWorld } from '../../support/cluster-world.js'

let server: NatsServer
before(async () => {
  server = await startNatsServer()
})
after(() => server.stop())

workflowContract(
  'in a cluster',
  clusterWorld(() => server.url),
)
