/** A cluster on servers as companies run them: with permissions, behind a leaf node, and over WebSocket. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { connect as connectNats } from '@nats-io/transport-node'
import { decode, encode } from '#actors/codec/codec.ts'
import { permissionsOf } from '#cluster/index.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import type { ClusterSettings } from '#runtime/hosts/member/compose-cluster.ts'
import { activity, connect, createWorker, defineWorkflow } from '#runtime/index.ts'
import { freePort } from '#runtime/tools/testing/nats-server/start-server.ts'
import { Running } from '#test/scenarios/cli/terminal.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { owningAll, startRuntime } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const charge = activity(async ({ input }: { input: Blob }) => new Blob([`${await input.text()} paid`]), {
  queue: 'payments',
})
const order = defineWorkflow({
  type: 'order',
  version: '1',
  types: { events: {} as { type: 'PAY'; invoice: Blob }, emitted: {} as { type: 'paid' } },
  actors: { charge },
  *run({ receive, charge, emit }) {
    const { invoice } = yield* receive('PAY')
    const paid = yield* charge(invoice)
    emit({ type: 'paid' })
    return paid
  },
})
const account = defineWorkflow({
  type: 'account',
  version: '1',
  *run({ sleep }) {
    yield* sleep(86_400_000)
  },
})

const MAIN = fileURLToPath(new URL('../../../dist/bundle/main.js', import.meta.url))

async function printed(...args: string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, [MAIN, 'permissions', ...args])).stdout
}

function usersOf(permissions: Record<string, string>): string {
  const users = Object.entries(permissions).map(([user, of]) => `{ user: ${user}, password: p, ${of} }`)
  return `authorization { users: [${users.join('\n')}] }`
}

async function memberOn(t: TestContext, cluster: ClusterSettings, errors: unknown[] = []) {
  const { path, remove } = temporaryDirectory()
  const member = await startRuntime({
    actors: [order, account],
    path,
    control: false,
    queues: 'elsewhere',
    limits: { checkpointEntriesMin: 1 },
    cluster: { shards: 2, ...cluster },
    logger: { warn() {}, error: (_: unknown, message: string) => void errors.push(message) },
  }).catch(error => {
    remove()
    throw error
  })
  t.after(() => member.stop().then(remove))
  return member as ClusterMember
}

/** Commands, waits, reads, events, blobs and a queue. */
async function assertWorks(of: Record<'client' | 'worker', ClusterSettings>) {
  await using client = await connect({ actors: [order], limits: testLimits, ...of.client })
  await using _ = await createWorker({
    queue: 'payments',
    activities: { charge },
    limits: testLimits,
    ...of.worker,
  })
  const one = client.actor(order, 'o-1')
  let heard = 0
  one.on('paid', () => void heard++)
  await one.start(undefined)
  const output = one.output()
  await one.send({ type: 'PAY', invoice: new Blob(['900']) })
  assert.equal(await (await output).text(), '900 paid')
  await until(() => heard === 1 || undefined)
  assert.equal(await client.count(order), 1)
  for await (const { event } of one.events({ after: '0' })) {
    assert.equal(event.type, 'paid')
    break
  }
  // A member gives each request to NATS one second.
  const erase = (repeats: number): Promise<unknown> =>
    one.erase({ wait: true }).catch((error: Error) => {
      if (repeats === 0 || !error.message.endsWith('timeout): repeat the erasure')) throw error
      return erase(repeats - 1)
    })
  await erase(3)
  assert.equal(await one.getSnapshot(), undefined)
}

test('the printed permissions suffice, and limit a client to its types', async t => {
  const [member, shop, worker] = await Promise.all([
    printed('member'),
    printed('client', '--type', 'order', '--inbox', 'shop', '--large-values'),
    printed('worker'),
  ])
  const { url: servers } = await serverFor(t, { config: usersOf({ member, shop, worker }) })
  const as = (user: string) => ({ servers, user, password: 'p' })
  const errors: unknown[] = []
  const first = await memberOn(t, as('member'), errors)
  await first.actor(account, 'a-1').start(undefined)
  // An erasure fails if its shard moves meanwhile.
  await owningAll(first, await memberOn(t, as('member'), errors))
  await assertWorks({ client: { ...as('shop'), inbox: 'shop' }, worker: as('worker') })
  assert.deepEqual(errors, [])

  const logger = { warn() {}, error() {} }
  await using limited = await connect({ actors: [order, account], ...as('shop'), inbox: 'shop', logger })
  const other = limited.actor(account, 'a-1')
  const denied = (message: RegExp) => ({ code: 'Unavailable', retryable: false, message })
  await assert.rejects(other.erase(), denied(/may not publish to 'perdure\.o\.\d\.account\.erase'/))
  await assert.rejects(other.getSnapshot(), denied(/may not publish to 'perdure\.o\.\d\.account\.get'/))
  await assert.rejects(other.output(), denied(/may not publish to 'perdure\.o\.\d\.account\.follow'/))
  await assert.rejects(other.terminate('no'), denied(/may not publish to 'perdure\.cmd\.account\.a-1'/))

  const nc = await connectNats({ servers, user: 'shop', pass: 'p', inboxPrefix: 'perdure.r.shop' })
  t.after(() => nc.close())
  for (const shard of [0, 1]) {
    const reply = await until(() =>
      nc.request(`perdure.o.${shard}.order.erase`, encode({ address: 'account/a-1' })),
    )
    assert.match(JSON.stringify(decode(reply.data)), /must be about that type/)
  }
  assert.equal((await first.actor(account, 'a-1').getSnapshot())?.status, 'active')
})

test("an operator's commands work with the printed permissions, on a server of the cluster's domain", async t => {
  const domain = 'hub'
  const allowed = (role: 'member' | 'client', options = {}) =>
    `permissions: ${JSON.stringify(permissionsOf(role, { domain, ...options }))}`
  const config = usersOf({
    member: allowed('member'),
    operator: allowed('client'),
    copy: allowed('member', { name: 'copy' }),
    shop: allowed('client', { types: ['order'] }),
    unmapped: 'permissions: { publish: ["$JS.hub.API.>"] }',
  })
  const { url: servers } = await serverFor(t, { domain, config })
  const as = (user: string) => ({ servers, user, password: 'p', domain })
  const [member] = await Promise.all(['a', 'b'].map(id => memberOn(t, { ...as('member'), member: id })))
  await member!.actor(account, 'a-1').start(undefined)
  const run = async (user: string, expected: RegExp, ...args: string[]) => {
    const env = { NATS_USER: user, NATS_PASSWORD: 'p', PERDURE_NATS_DOMAIN: domain }
    const { stdout, stderr } = await new Running(
      undefined,
      [...args, '--nats', servers],
      undefined,
      env,
    ).ended()
    assert.match(stdout + stderr, expected)
    if (user !== 'shop') assert.doesNotMatch(stdout + stderr, /may not|Violation/)
  }
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const backup = join(path, 'backup')
  const denied = run(
    'shop',
    /may not publish to .*the role 'member' of cluster 'perdure'/,
    'backup',
    join(path, 'denied'),
  )
  await Promise.all([denied, run('operator', /digests/, 'doctor')])
  await run('shop', /^0\n$/, 'list', 'order', '--retrying', '--count')
  await run('operator', /^b\b/m, 'drain', 'b')
  await run('member', /contains the cluster/, 'backup', backup)
  await run('copy', /is restored and checked/, 'restore', backup, '--cluster-name', 'copy')
  await assert.rejects(connect({ actors: [order], ...as('unmapped'), limits: { clusterConnectMs: 2_000 } }), {
    code: 'ClusterRefused',
    message: /may not publish to '\$JS\.API\.INFO'/,
  })
})

test('a missing permission fails the start with the subject', async t => {
  const without = (role: 'member' | 'client', subject: string) => {
    const { publish, subscribe } = permissionsOf(role)
    const kept = (subjects: readonly string[]) => subjects.filter(one => one !== subject)
    return `permissions: ${JSON.stringify({ publish: kept(publish), subscribe: kept(subscribe) })}`
  }
  const config = usersOf({
    member: without('member', ''),
    info: without('member', '$JS.API.INFO'),
    service: without('member', '$SRV.>'),
    stream: without('client', '$JS.API.STREAM.INFO.PERDURE_EVENTS'),
    replies: without('client', 'perdure.r.>'),
  })
  const { url: servers } = await serverFor(t, { config })
  const as = (user: string) => ({ servers, user, password: 'p' })
  const refused = (message: RegExp) => ({ code: 'ClusterRefused', message })
  await assert.rejects(memberOn(t, as('info')), refused(/may not publish to '\$JS\.API\.INFO'/))
  await assert.rejects(
    memberOn(t, { ...as('service'), name: 'perdure' }),
    refused(/may not subscribe to '\$SRV\./),
  )
  await assert.rejects(
    connect({ actors: [order], ...as('stream') }),
    refused(/STREAM\.INFO\.PERDURE_EVENTS'/),
  )
  const logger = { warn() {}, error() {} }
  await assert.rejects(
    connect({ actors: [order], ...as('replies'), logger }),
    /may not subscribe to 'perdure\.r\./,
  )
})

test('a member, a client and a worker reach the JetStream domain of a hub through a leaf node', async t => {
  const port = await freePort()
  await serverFor(t, { name: 'hub', domain: 'hub', config: `leafnodes { listen: "127.0.0.1:${port}" }` })
  const allowed = (role: 'member' | 'client' | 'worker') =>
    `permissions: ${JSON.stringify(permissionsOf(role, { domain: 'hub' }))}`
  const leaf = await serverFor(t, {
    name: 'leaf',
    domain: 'leaf',
    config: `leafnodes { remotes: [{ url: "nats://127.0.0.1:${port}" }] }
      ${usersOf({ member: allowed('member'), client: allowed('client'), worker: allowed('worker'), admin: '' })}`,
  })
  const as = (user: string) => ({ servers: leaf.url, user, password: 'p', domain: 'hub' })
  const nc = await connectNats({ servers: leaf.url, user: 'admin', pass: 'p' })
  t.after(() => nc.close())
  await until(() => nc.request('$JS.hub.API.INFO'))
  const errors: unknown[] = []
  await memberOn(t, as('member'), errors)
  // A leaf node names a cluster, but this one has no servers for further copies.
  assert.deepEqual(errors, [])
  await assertWorks({ client: as('client'), worker: as('worker') })
  assert.equal((await nc.request('$JS.leaf.API.INFO')).json<{ streams: number }>().streams, 0)
  await assert.rejects(connect({ actors: [order], ...as('admin'), domain: 'hob' }), /in the domain 'hob'/)
})

test('a member, a client and a worker connect over WebSocket beside TCP, also after a restart of the server', async t => {
  const port = await freePort()
  const server = await serverFor(t, { config: `websocket { listen: "127.0.0.1:${port}", no_tls: true }` })
  const over = { servers: `ws://127.0.0.1:${port}` }
  await memberOn(t, over)
  // The host's own connection over TCP, between two of Perdure's over WebSocket.
  const own = await connectNats({ servers: server.url, maxReconnectAttempts: -1, reconnectTimeWait: 50 })
  t.after(() => own.close())
  await using _client = await connect({ actors: [order], ...over, limits: testLimits })
  await server.kill()
  await server.start()
  await until(() => own.request('$JS.API.INFO'))
  await server.ready()
  await assertWorks({ client: over, worker: over })
})
