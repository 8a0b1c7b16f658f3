/** The URLs at which the doctor finds a server's monitoring pages. */
import { test } from 'node:test'
import { shelf } from '#test/support/blob-actors.ts'
import { OperatedCluster } from '#test/support/operated-cluster.ts'

test("the doctor reads the pages under a server's http_base_path", async t => {
  const cluster = await OperatedCluster.open(t, [shelf], { name: 'one', monitorPath: '/ops/nats' })
  await cluster.member('a')
  const { monitorUrl } = cluster.server
  for (const end of ['', '/', '/varz'])
    await cluster.finds(/writes to the disk of one: synced every/, `${monitorUrl}${end}`)
  await cluster.finds(/cannot be read: status 404 for \/(varz|jsz)/, new URL(monitorUrl).origin)
})
