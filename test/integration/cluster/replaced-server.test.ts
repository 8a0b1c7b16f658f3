import { type TestContext, test } from 'node:test'
import { connect } from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { replacedServerContract, settings } from '#test/contracts/replaced-server.contract.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'

async function clusterFor(t: TestContext) {
  const nats = await startNatsServer()
  const { path, remove } = temporaryDirectory()
  t.after(() => nats.stop().finally(remove))
  const servers = nats.url
  return { servers, startMember: () => startRuntime({ ...settings, path, cluster: { servers, shards: 1 } }) }
}

test('a page goes on after a restart of the member that serves it', async t => {
  const { startMember } = await clusterFor(t)
  await replacedServerContract(t, startMember)
})

test("a page goes on when the cluster's client that serves it is replaced", async t => {
  const { servers, startMember } = await clusterFor(t)
  await using _member = await startMember()
  await replacedServerContract(t, () => connect({ ...settings, servers }))
})
