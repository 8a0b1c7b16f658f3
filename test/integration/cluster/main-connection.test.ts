/** A member that loses its main connection, while its heartbeats go on over their own. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limitsWith } from '#actors/limits/limits.ts'
import { connectNats } from '#runtime/addons/source/index.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { Link } from '#test/support/faults/link.ts'
import { strict } from '#test/support/http-fixture.ts'
import { owningAll } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { add } from '#test/support/repair-fixture.ts'
import { runningMember } from '#test/support/running-member.ts'
import { faultTestLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const readiness = async (member: ClusterMember) =>
  (await member.fetch(new Request('http://localhost/readyz'))).text()

test('an owner that NATS refuses for a connection limit says so, gives up its shard, and returns', async t => {
  const config = `accounts {
    SHOP { jetstream: enabled, limits { max_connections: 5 }, users: [{ user: shop, password: plum }] }
  }`
  const { url, port } = await serverFor(t, { config })
  const login = { user: 'shop', password: 'plum' }
  const logged: string[] = []
  const log = (fields: object, message: string) => void logged.push(`${message} ${JSON.stringify(fields)}`)
  const parts = { logger: { warn: log, error: log }, limits: limitsWith(faultTestLimits) }
  const links = [await Link.to(port), await Link.to(port)]
  const members: ClusterMember[] = []
  for (const { url: servers } of links)
    members.push(await runningMember(t, [strict], { servers, ...login, shards: 1 }, undefined, parts))
  t.after(() => Promise.all(links.map(link => link.close())))
  await owningAll(...members)
  const ownerIndex = members.findIndex(member => member.owned.length > 0)
  const [owner, standby] = [members[ownerIndex]!, members[1 - ownerIndex]!]
  await add(owner, 's-1', 1)

  // Two other applications take the last free place, and that of the owner's main connection.
  const openOther = () => connectNats({ servers: url, ...login })
  const others = [await openOther()]
  t.after(() => Promise.all(others.map(other => other.close())))
  const reopen = links[ownerIndex]!.dropOldest()
  others.push(await until(openOther))
  reopen()

  await until(
    () => standby.owned[0],
    () => logged.join('\n'),
  )
  assert.equal(await add(standby, 's-1', 1), 2)
  const cause = /maximum account active connections exceeded/i
  assert.match(await readiness(owner), cause)
  assert.match(logged.find(line => line.startsWith('a connection to NATS stays down'))!, cause)
  assert.deepEqual(
    logged.filter(line => line.startsWith('took over')),
    [`took over a shard whose owner has failed {"shard":0,"from":"${owner.membership.id}"}`],
  )

  await others[0]!.close()
  await owningAll(owner, standby)
  assert.equal(await add(owner, 's-1', 1), 3)
})
