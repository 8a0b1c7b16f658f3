/**
 * Perdure deletes the consumers that it no longer reads, and waits for room when an account's `max_consumers` is
 * reached. A new cluster is not bound by the servers' default limit for a stream.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { AckPolicy } from '@nats-io/jetstream'
import { limitsWith } from '#actors/limits/limits.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { connect } from '#runtime/index.ts'
import { Link } from '#test/support/faults/link.ts'
import { strict } from '#test/support/http-fixture.ts'
import { connectionTo, managerOf, serverFor } from '#test/support/nats/nats-fixture.ts'
import { add } from '#test/support/repair-fixture.ts'
import { runningMember } from '#test/support/running-member.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until, untilEqual, untilMatches } from '#test/support/until.ts'

const CONSUMERS_MAX = 4

const STREAMS = [
  ...['COMMANDS', 'JOURNAL', 'EVENTS', 'IMAGES'].map(kind => `PERDURE_${kind}`),
  ...['KV_perdure_members', 'KV_perdure_shards', 'OBJ_perdure_blobs'],
]

/** What `perdure permissions member` printed in 1.4. Accounts with this list must keep working. */
const PERMISSIONS_OF_1_4 = {
  publish: [
    ...['perdure.>', '$KV.perdure_members.>', '$KV.perdure_shards.>', '$O.perdure_blobs.>'],
    ...['$JS.API.INFO', '$JS.ACK.>', '$JS.FC.>', '_INBOX.>'],
    ...STREAMS.flatMap(stream => [
      ...['STREAM.*', 'STREAM.MSG.*', 'DIRECT.GET', 'CONSUMER.*'].map(verb => `$JS.API.${verb}.${stream}`),
      ...['DIRECT.GET', 'CONSUMER.*'].map(verb => `$JS.API.${verb}.${stream}.>`),
      `$JS.API.CONSUMER.MSG.NEXT.${stream}.*`,
    ]),
  ],
  subscribe: ['perdure.>', '_INBOX.>', '$SRV.>'],
}

async function clusterFor(t: TestContext) {
  const users = [
    { user: 'a', password: 'a', permissions: PERMISSIONS_OF_1_4 },
    { user: 'admin', password: 'a' },
  ]
  const account = { jetstream: { max_consumers: CONSUMERS_MAX }, users }
  const server = await serverFor(t, { config: `accounts: ${JSON.stringify({ SHOP: account })}` })
  const link = await Link.to(server.port)
  const jsm = await managerOf(await connectionTo(t, server.url, { user: 'admin', pass: 'a' }))
  const logged: string[] = []
  const log = (fields: object, message: string) => void logged.push(`${message} ${JSON.stringify(fields)}`)
  const login = { servers: link.url, user: 'a', password: 'a' }
  const startMember = () =>
    runningMember(t, [strict], { ...login, shards: 1 }, undefined, { logger: { warn: log, error: log } })
  const member = await startMember()
  t.after(() => link.close())
  const consumersOn = async (stream: string) =>
    (await jsm.consumers.list(stream).next()).map(({ name }) => name)
  return {
    ...{ link, login, member, startMember, logged, consumersOn },
    async countConsumers() {
      const streams = await jsm.streams.names().next()
      return (await Promise.all(streams.map(consumersOn))).flat().length
    },
    /** Another application takes all of the stream's consumers. Returns a function that deletes them. */
    async useUp(stream: string) {
      for (const name of await consumersOn(stream)) await jsm.consumers.delete(stream, name)
      const names = Array.from({ length: CONSUMERS_MAX }, (_, index) => `other-${index}`)
      for (const name of names)
        await jsm.consumers.add(stream, { durable_name: name, ack_policy: AckPolicy.None })
      return () => Promise.all(names.map(name => jsm.consumers.delete(stream, name)))
    },
  }
}

const readiness = async (member: ClusterMember) =>
  (await member.fetch(new Request('http://localhost/readyz'))).text()

test('reconnects leave no consumers behind, and neither do a closed client and a stopped member', async t => {
  const { link, login, member, countConsumers, consumersOn } = await clusterFor(t)
  const client = await connect({ actors: [strict], ...login, limits: testLimits })
  t.after(() => client.close())
  const inUse = await countConsumers()
  for (let breaks = 1; breaks <= 3; breaks++) {
    await link.cut()
    assert.equal(await add(member, 's-1', 1), breaks)
    await untilEqual(countConsumers, inUse)
  }

  const listen = (key: string) => client.actor(strict, key).on('*', () => {})
  const [first] = [listen('s-1'), listen('s-2')]
  await untilEqual(async () => (await consumersOn('PERDURE_EVENTS')).length, 2)
  first.unsubscribe()
  await untilEqual(async () => (await consumersOn('PERDURE_EVENTS')).length, 1)
  await client.close()
  await member.stop()
  // The servers would delete a watch's consumer by themselves before `until` gives up, so the looks are counted.
  let looks = 0
  await untilMatches(countConsumers, count => count === 0 || ++looks > 100)
  assert.equal(await countConsumers(), 0)
})

for (const stream of ['PERDURE_COMMANDS', 'KV_perdure_members'])
  test(`at the limit on ${stream}, a member names max_consumers, and continues when there is room`, async t => {
    const { link, member, logged, useUp } = await clusterFor(t)
    await link.refuse()
    const makeRoom = await useUp(stream)
    await link.heal()
    await untilMatches(
      () => readiness(member),
      answer => answer.includes("the NATS account's max_consumers, which is 4"),
    )
    assert.ok(logged.some(line => line.includes('max_consumers')))
    await makeRoom()
    assert.equal(await add(member, 's-1', 1), 1)
    await untilMatches(
      () => readiness(member),
      answer => answer.includes('"ok":true'),
    )
  })

test('a starting member waits for room for its watches', async t => {
  const { member, startMember, logged, useUp } = await clusterFor(t)
  await member.stop()
  const makeRoom = await useUp('KV_perdure_shards')
  const starting = startMember()
  await until(() => logged.find(line => line.includes('max_consumers')))
  await makeRoom()
  assert.equal(await add(await starting, 's-1', 1), 1)
})

/** A member on a server whose default limit is `CONSUMERS_MAX` instead of 1,000, and whose account has no limit. */
async function memberWithDefaultLimit(t: TestContext) {
  const server = await serverFor(t, {
    jetstream: `limits { default_max_consumers: ${CONSUMERS_MAX} }`,
  })
  const jsm = await managerOf(await connectionTo(t, server.url))
  const logged: string[] = []
  const log = (fields: object, message: string) => void logged.push(`${message} ${JSON.stringify(fields)}`)
  const member = await runningMember(t, [strict], { servers: server.url, shards: 1 }, undefined, {
    logger: { warn: log, error: log },
    // A listener that cannot subscribe is reported after this time.
    limits: limitsWith({ ...testLimits, remoteAwayMsMax: 1_000 }),
  })
  const info = () => jsm.streams.info('PERDURE_EVENTS')
  return {
    logged,
    listen(count: number): void {
      for (let n = 0; n < count; n++) member.actor(strict, `s-${n}`).on('*', () => {})
    },
    countListeners: async () => (await info()).state.consumer_count,
    async setLimit(limit: number): Promise<void> {
      const config = { ...(await info()).config, max_consumers: limit }
      await jsm.streams.update('PERDURE_EVENTS', config)
    },
  }
}

test("a new cluster serves more listeners than the servers' default limit", async t => {
  const { listen, countListeners, logged } = await memberWithDefaultLimit(t)
  listen(2 * CONSUMERS_MAX)
  const refusal = () => logged.find(line => line.includes('max_consumers'))
  await until(async () => refusal() ?? ((await countListeners()) === 2 * CONSUMERS_MAX || undefined))
  assert.equal(refusal(), undefined)
})

// The streams of earlier releases have the limit -1.
for (const [limit, found] of [
  [-1, "the servers' default applies"],
  [CONSUMERS_MAX, `the stream's own max_consumers is ${CONSUMERS_MAX}`],
] as const)
  test(`at a stream's limit of ${limit}, the log says how to raise it, and the listeners then continue`, async t => {
    const { listen, countListeners, setLimit, logged } = await memberWithDefaultLimit(t)
    await setLimit(limit)
    listen(CONSUMERS_MAX + 1)
    const line = await until(() => logged.find(line => line.includes('max_consumers')))
    assert.ok(line.includes(found), line)
    const raised = /nats stream edit PERDURE_EVENTS --max-consumers (\d+)/.exec(line)?.[1]
    await setLimit(Number(raised))
    await untilEqual(countListeners, CONSUMERS_MAX + 1)
  })
