/** NATS refuses subscriptions for a while: after a reload with wrong permissions, or for `max_subscriptions`. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { activity, connect, createWorker, defineWorkflow } from '#runtime/index.ts'
import { strict } from '#test/support/http-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { owningAll } from '#test/support/members.ts'
import { operatorUser } from '#test/support/nats/credentials.ts'
import { connectionTo, serverFor } from '#test/support/nats/nats-fixture.ts'
import { reload } from '#test/support/nats/reload.ts'
import { add } from '#test/support/repair-fixture.ts'
import { runningMember } from '#test/support/running-member.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until, untilEqual, untilMatches } from '#test/support/until.ts'

const USERS = ['a', 'b', 'client']

/** @param denied for each user, the subjects to which it may not subscribe */
function configOf(denied: Record<string, string>, limits = ''): string {
  const users = USERS.map(
    user => `{ user: ${user}, password: p, permissions { subscribe { deny: "${denied[user] ?? 'none'}" } } }`,
  )
  return `accounts { SHOP { jetstream: enabled, limits { ${limits} }, users: [${users}] } }`
}

async function clusterFor(t: TestContext, { shards = 1, limits = '' } = {}) {
  // The hooks run in order, and the members must stop before their server.
  const stopServer: (() => unknown)[] = []
  let config = configOf({}, limits)
  const server = await serverFor({ after: stop => void stopServer.push(stop as () => unknown) }, { config })
  const logged: string[] = []
  const log = (fields: object, message: string) => void logged.push(`${message} ${JSON.stringify(fields)}`)
  const logger = { warn: log, error: log }

  const calls: AbortSignal[] = []
  let finishCalls = () => {}
  const mayFinish = new Promise<void>(resolve => (finishCalls = resolve))
  const pack = activity(async ({ signal }) => {
    calls.push(signal)
    await mayFinish
    return 'packed'
  })
  const ship = activity(async () => 'shipped', { queue: 'shipping' })
  const parcel = defineWorkflow({
    type: 'parcel',
    version: '1',
    actors: { pack },
    *run({ pack }) {
      return yield* pack()
    },
  })
  const shipment = defineWorkflow({
    type: 'shipment',
    version: '1',
    actors: { ship },
    *run({ ship }) {
      return yield* ship()
    },
  })
  const actors = [strict, parcel, shipment]
  const login = (user: string) => ({ servers: server.url, user, password: 'p' })
  const stops: (() => unknown)[] = [() => finishCalls()]
  const scope = { after: (stop: unknown) => void stops.push(stop as () => unknown) }
  t.after(async () => {
    for (const stop of [...stops, ...stopServer]) await stop()
  })
  return {
    ...{ server, logged, logger, calls, finishCalls, parcel, shipment, ship, actors, login },
    member: (user: string) =>
      runningMember(scope, actors, { ...login(user), member: user, shards }, 'elsewhere', { logger }),
    async configure(denied: Record<string, string>, limits = '') {
      const next = configOf(denied, limits)
      await reload(server, config, next)
      config = next
    },
  }
}

async function readiness(member: ClusterMember): Promise<string> {
  const response = await member.fetch(new Request('http://localhost/readyz'))
  return `${response.status} ${await response.text()}`
}

async function untilProbed(member: ClusterMember, expected: RegExp): Promise<void> {
  await untilMatches(
    () => readiness(member),
    answer => expected.test(answer),
  )
}

async function pairOn(cluster: Awaited<ReturnType<typeof clusterFor>>) {
  const members = [await cluster.member('a'), await cluster.member('b')]
  await owningAll(...members)
  const [standby, owner] = members.toSorted((a, b) => a.owned.length - b.owned.length)
  await owner!.actor(cluster.parcel, 'p-1').start(undefined)
  await until(() => cluster.calls[0])
  return { members, owner: owner!, standby: standby! }
}

test('when all lose a permission, leases and activities go on, and everyone heals when it returns', async t => {
  const cluster = await clusterFor(t)
  const { members, owner } = await pairOn(cluster)
  const options = { ...cluster.login('client'), limits: testLimits, logger: cluster.logger }
  await using client = await connect({ actors: cluster.actors, ...options })
  const impatience = { remoteAwayMsMax: 2_000 }
  await using impatient = await connect({ actors: cluster.actors, ...options, limits: impatience })
  await using _ = await createWorker({ queue: 'shipping', activities: { ship: cluster.ship }, ...options })
  const sessions = members.map(member => member.membership.memberSession)

  await cluster.configure({ a: 'perdure.>', b: 'perdure.>', client: 'perdure.>' })
  for (const member of members) await untilProbed(member, /^503.*may not subscribe to 'perdure\./)
  await assert.rejects(impatient.actor(strict, 's-1').getSnapshot(), /may not subscribe to 'perdure\.r\./)
  const waiting = client.actor(strict, 's-1').ask({ type: 'ADD', n: 1 })

  await cluster.configure({})
  for (const member of members) await untilProbed(member, /^200/)
  await waiting
  assert.equal(await add(owner, 's-1', 1), 2)
  const shipment = client.actor(cluster.shipment, 's-1')
  await shipment.start(undefined)
  assert.equal(await shipment.output(), 'shipped')
  const nc = await connectionTo(t, cluster.server.url, { user: 'client', pass: 'p' })
  await until(() => nc.request('perdure.get.strict.s-1'))

  assert.deepEqual(
    members.map(member => member.membership.memberSession),
    sessions,
  )
  assert.equal(cluster.calls[0]!.aborted, false)
  cluster.finishCalls()
  assert.equal(await client.actor(cluster.parcel, 'p-1').output(), 'packed')
  assert.equal(cluster.calls.length, 1)
})

for (const denied of ['perdure.>', 'perdure.o.>'])
  test(`an owner that may not subscribe to ${denied} hands its shard over until the permission returns`, async t => {
    const cluster = await clusterFor(t)
    const { members, owner, standby } = await pairOn(cluster)
    await cluster.configure({ [owner.membership.id]: denied })
    await untilEqual(() => standby.owned, [0])
    assert.equal(await add(standby, 's-1', 1), 1)
    assert.equal(cluster.calls[0]!.aborted, false)
    cluster.finishCalls()
    assert.equal(await standby.actor(cluster.parcel, 'p-1').output(), 'packed')
    assert.equal(cluster.calls.length, 1)
    assert.match(await readiness(owner), /^503.*may not subscribe/)
    assert.equal(standby.counts.takenFromDead, 0)

    await cluster.configure({})
    await untilEqual(() => owner.owned, [0])
    await owningAll(...members)
    assert.equal(await add(owner, 's-1', 1), 2)
  })

test('no shard is handed to a member that lacks a subscription itself', async t => {
  const cluster = await clusterFor(t)
  const { owner, standby } = await pairOn(cluster)
  await cluster.configure({ [owner.membership.id]: 'perdure.o.>' })
  await untilEqual(() => standby.owned, [0])
  const given = standby.counts.given
  // Now that both lack it, the shard is assigned to its first owner again, which asks for it.
  await cluster.configure({ a: 'perdure.o.>', b: 'perdure.o.>' })
  await until(() => owner.shard(0)?.isReady || undefined)
  const denials = async () => (await cluster.server.logs()).split('Subscription Violation').length
  const before = await denials()
  await untilMatches(denials, count => count > before + 8)
  assert.deepEqual([standby.owned, standby.counts.given], [[0], given])
  await cluster.configure({})
})

test('a member stays ready without a subscription that commands do not need', async t => {
  const cluster = await clusterFor(t)
  const member = await cluster.member('a')
  await cluster.configure({ a: '$SRV.>' })
  await until(() => cluster.logged.find(line => line.includes("may not subscribe to '$SRV.")))
  assert.equal(await add(member, 's-1', 1), 1)
  assert.match(await readiness(member), /^200/)
  await cluster.configure({})
  const nc = await connectionTo(t, cluster.server.url, { user: 'client', pass: 'p' })
  await until(() => nc.request('$SRV.PING'))
})

test('a member heals after it could not subscribe to the replies of JetStream', async t => {
  const cluster = await clusterFor(t)
  const member = await cluster.member('a')
  await cluster.configure({ a: '_INBOX.>' })
  await untilProbed(member, /^503.*may not subscribe to '_INBOX\./)
  await cluster.configure({})
  await untilProbed(member, /^200/)
  assert.equal(await add(member, 's-1', 1), 1)
})

test('a member names max_subscriptions, and serves all shards once that limit is raised', async t => {
  const cluster = await clusterFor(t, { shards: 8, limits: 'max_subscriptions: 36' })
  const member = await cluster.member('a')
  await untilProbed(member, /^503.*max_subscriptions/)
  await until(() => cluster.logged.find(line => line.includes('max_subscriptions')))
  await cluster.configure({}, 'max_subscriptions: 100')
  await untilProbed(member, /^200/)
  await using client = await connect({
    actors: cluster.actors,
    ...cluster.login('client'),
    limits: testLimits,
  })
  for (let key = 0; key < 32; key++) {
    await client.actor(strict, `s-${key}`).ask({ type: 'ADD', n: 1 })
    assert.equal((await client.actor(strict, `s-${key}`).getSnapshot())?.context.n, 1)
  }
})

test('a member whose max_subscriptions was lowered still sees a new member, and shares its shards', async t => {
  const cluster = await clusterFor(t, { shards: 8 })
  const first = await cluster.member('a')
  await owningAll(first)
  // This is enough for four shards, but not for eight.
  await cluster.configure({}, 'max_subscriptions: 42')
  await untilProbed(first, /^503.*max_subscriptions/)
  const members = [first, await cluster.member('b')]
  await untilEqual(() => members.map(member => member.owned.length), [4, 4])
  for (const member of members) await untilProbed(member, /^200/)
})

test('a member gets no shards back until its JWT allows enough subscriptions', async t => {
  const user = operatorUser()
  const stops: (() => unknown)[] = []
  const scope = { after: (stop: unknown) => void stops.unshift(stop as () => unknown) }
  t.after(async () => {
    for (const stop of stops) await stop()
  })
  const server = await serverFor(scope, { config: user.config })
  const directory = temporaryDirectory()
  scope.after(directory.remove)
  const fileOf = (member: string) => join(directory.path, `${member}.creds`)
  const start = (member: string, creds: string) => {
    writeFileSync(fileOf(member), creds)
    const options = { servers: server.url, credentialsFile: fileOf(member), member, shards: 8 }
    return runningMember(scope, [strict], options, 'elsewhere', { logger: { warn() {}, error() {} } })
  }
  const countRefusals = async () => (await server.logs()).split('maximum subscriptions exceeded').length - 1
  const unlimited = await start('a', user.issue())
  await owningAll(unlimited)
  const limited = await start('b', user.issue({ subs: 36 }))
  await untilMatches(countRefusals, count => count > 0)
  await untilEqual(() => [unlimited.owned.length, limited.owned.length], [8, 0])

  // The member keeps testing whether there is room, and the server logs one refusal for each test.
  const { given } = unlimited.counts
  const refusals = await countRefusals()
  await untilMatches(countRefusals, count => count > refusals + 2)
  assert.deepEqual([unlimited.owned.length, unlimited.counts.given], [8, given])

  writeFileSync(fileOf('b'), user.issue())
  await untilEqual(() => [unlimited.owned.length, limited.owned.length], [4, 4])
})

test('a start that gets too few subscriptions names max_subscriptions', async t => {
  const cluster = await clusterFor(t, { limits: 'max_subscriptions: 2' })
  await assert.rejects(cluster.member('a'), { code: 'ServerUnfit', message: /max_subscriptions/ })
})
