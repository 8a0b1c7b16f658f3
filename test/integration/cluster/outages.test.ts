/** Waits, listeners and requests of a cluster's client while NATS is slow or unreachable, or a shard's owner is replaced. */
import assert from 'node:assert/strict'
import { after, before, type TestContext, test } from 'node:test'
import { ClusterClient } from '#cluster/index.ts'
import { connect, defineWorkflow } from '#runtime/index.ts'
import { type NatsServer, startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { memberFor } from '#test/support/cluster-log.ts'
import { between } from '#test/support/faults/link.ts'
import { runningMember } from '#test/support/running-member.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const order = defineWorkflow({
  type: 'order',
  version: '1',
  types: { events: {} as { type: 'GO' }, emitted: {} as { type: 'went' } },
  *run({ receive, emit }) {
    yield* receive('GO')
    emit({ type: 'went' })
    return 'done'
  },
})

let server: NatsServer
before(async () => {
  server = await startNatsServer()
})
after(() => server.stop())

async function clientBehindLink(t: TestContext, name: string, limits: object) {
  const member = await runningMember(t, [order], { servers: server.url, name, shards: 2 })
  const link = await between(server.url)
  const logged: string[] = []
  const note = (_: unknown, message: string) => void logged.push(message)
  const client = await connect({
    actors: [order],
    servers: link.url,
    name,
    limits: { ...testLimits, ...limits },
    logger: { warn: note, error: note },
  })
  t.after(() => client.close().then(() => link.close()))
  return { member, link, client, logged }
}

test('waits and listeners go on after an outage longer than remoteAwayMsMax', async t => {
  const { member, link, client, logged } = await clientBehindLink(t, 'long', { remoteAwayMsMax: 100 })
  await member.actor(order, 'early').start(undefined)
  await member.actor(order, 'late').start(undefined)
  const early = client.actor(order, 'early')
  const statuses: string[] = []
  let heard = 0
  early.subscribe(({ status }) => void statuses.push(status))
  early.on('went', () => void heard++)
  const outputs = [early.output()]
  await early.getSnapshot()
  await link.refuse()
  const late = client.actor(order, 'late')
  outputs.push(late.output())
  late.on('went', () => void heard++)
  await assert.rejects(late.send({ type: 'GO' }), { code: 'Unavailable' })
  await until(() => logged.find(line => line.includes('unreachable')))
  await member.actor(order, 'early').send({ type: 'GO' })
  await link.heal()
  await until(() => late.send({ type: 'GO' }, { id: 'go' }))
  assert.deepEqual(await Promise.all(outputs), ['done', 'done'])
  await until(() => (heard === 2 && statuses.length > 0) || undefined)
  assert.deepEqual(statuses, ['done'])
})

test('a listener whose first request times out is added later, and other waits go on', async t => {
  const limits = { clusterAckMs: 1_000, remoteAwayMsMax: 0 }
  const { member, link, client, logged } = await clientBehindLink(t, 'slow', limits)
  for (const key of ['waited', 'heard']) await member.actor(order, key).start(undefined)
  const output = client.actor(order, 'waited').output()
  await client.actor(order, 'waited').getSnapshot()
  await link.partition()
  let heard = 0
  client.actor(order, 'heard').on('went', () => void heard++)
  await until(() => logged.find(line => line.includes('unreachable')))
  await link.heal()
  for (const key of ['waited', 'heard'])
    await until(() => client.actor(order, key).send({ type: 'GO' }, { id: 'go' }))
  assert.equal(await output, 'done')
  await until(() => heard === 1 || undefined)
})

test('a client waits for more actors than it may have open requests', async t => {
  const { member, client } = await clientBehindLink(t, 'many', { remoteStreamsMax: 4, remoteRequestsMax: 8 })
  const keys = Array.from({ length: 300 }, (_, n) => `o-${n}`)
  const outputs = Promise.all(keys.map(key => client.actor(order, key).output()))
  await client.actor(order, 'other').start(undefined)
  await Promise.all(keys.map(key => member.actor(order, key).send({ type: 'GO' }, { start: undefined })))
  assert.deepEqual(new Set(await outputs), new Set(['done']))
})

test('a request that a dead owner has received ends when the shard has a new owner', async t => {
  const deps = await memberFor(t, server.url, 'm1', { name: 'replaced', limits: { leaseMs: 100 } })
  const client = new ClusterClient({ ...deps, id: 'c1' })
  t.after(() => client.close())
  client.requests.serve(deps.layout.names.owner(0, '*'), () => {
    client.ownershipNotices.announce(0, 0)
    return new Promise(() => {})
  })
  await assert.rejects(
    client.owners.ask(0, 'poll', new Uint8Array(0), { timeoutMs: 3_600_000, isRead: false }),
    {
      code: 'Unavailable',
      message: /moved to another member during 'poll'/,
    },
  )
})
