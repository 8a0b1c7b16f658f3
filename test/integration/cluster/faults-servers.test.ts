/** Three servers with three replicas: one is partitioned, one is killed, all are killed. Service recovers each time. */

import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { limits } from '#actors/limits/limits.ts'
import { isSoak } from '#test/support/effort.ts'
import { between } from '#test/support/faults/link.ts'
import { startPartitionableCluster } from '#test/support/faults/partitionable-cluster.ts'
import { kill } from '#test/support/faults/processes.ts'
import { TillFixture } from '#test/support/faults/till-fixture.ts'

test('servers killed and restarted: nothing acknowledged is lost; service recovers', async t => {
  const partitionable = await startPartitionableCluster({ servers: 3 })
  t.after(() => partitionable.stop())
  const { cluster } = partitionable
  const { urls, servers } = cluster
  const fixture = await TillFixture.open(t, {
    servers: [urls, urls, urls],
    clientServers: urls.slice(1),
    replicas: 3,
  })
  const told = async (what: string) => {
    const servedMs = await fixture.served()
    t.diagnostic(`${what}: every till served after ${servedMs} ms`)
  }

  // The next test isolates a server too.
  if (isSoak) {
    await partitionable.isolate(0)
    await told('one of three servers is cut off from the others')
    await delay(limits.leaseMs)
    await partitionable.rejoin(0)
    await cluster.ready()
    await told('it is joined again')
    t.diagnostic(`every member has a share ${await fixture.settled()} ms after`)
  }

  await kill(servers[1]!)
  await told('one of three servers is killed')
  await servers[1]!.restart()
  await cluster.ready()
  await told('it is back')

  await Promise.all(servers.map(server => server.kill()))
  await delay(limits.leaseMs / 3)
  const at = performance.now()
  await Promise.all(servers.map(server => server.start()))
  await cluster.ready()
  t.diagnostic(
    `all servers killed, started, and well ${Math.round(performance.now() - at)} ms after their start`,
  )
  await told('then')
  t.diagnostic(`every member has a share ${await fixture.settled()} ms after`)
  await fixture.checked()
})

test('members switch to the other servers when the server that they all use is isolated', async t => {
  const partitionable = await startPartitionableCluster({ servers: 3 })
  t.after(() => partitionable.stop())
  const [first, ...others] = partitionable.cluster.urls
  const links = await Promise.all(others.map(between))
  t.after(() => Promise.all(links.map(link => link.close())))
  const servers = [first!, ...links.map(link => link.url)]
  await Promise.all(links.map(link => link.refuse()))
  const fixture = await TillFixture.open(t, {
    servers: [servers, servers, servers],
    clientServers: others,
    replicas: 3,
  })
  await Promise.all(links.map(link => link.heal()))

  await partitionable.isolate(0)
  t.diagnostic(`every till served after ${await fixture.served()} ms`)
  await partitionable.rejoin(0)
  await partitionable.cluster.ready()
  await fixture.checked()
})
