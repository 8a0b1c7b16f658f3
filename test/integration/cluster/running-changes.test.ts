/** What changes under running members and clients: owners, credentials, limits of the servers, ids, and the cluster itself. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { existsSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { limitsWith } from '#actors/limits/limits.ts'
import { connectCluster } from '#cluster/index.ts'
import { thisProcess } from '#runtime/compose.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { backupCluster } from '#runtime/hosts/backup/cluster-backup.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { type Client, defineStore, defineWorkflow, ref } from '#runtime/index.ts'
import { Listener } from '#test/runtime/addons/inspector/orders.ts'
import { nkeyUser, operatorUser } from '#test/support/nats/credentials.ts'
import { OperatedCluster, probed } from '#test/support/operated-cluster.ts'
import { restoreAndResume } from '#test/support/restores.ts'
import { NEVER_MS, TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const page = defineStore({
  type: 'page',
  version: '1',
  create: () => undefined,
  store: { context: { n: 0 }, on: { add: ({ n }: { n: number }) => ({ n: n + 1 }) } },
})

/** Compression leaves three quarters of it. */
const noise = (seed: number) =>
  createHash('shake256', { outputLength: 300_000 }).update(`${seed}`).digest('base64')

/** Its first step commits 400 KB for each page. */
const book = defineWorkflow({
  type: 'book',
  version: '1',
  types: { events: {} as { type: 'GO' } },
  *run({ sendTo, receive }, pages: number) {
    for (let at = 0; at < pages; at++) sendTo(ref('page', `p-${at}`), { type: 'add', text: noise(at) })
    yield* receive('GO')
    return 'printed'
  },
})

const actors = [page, book]
const SHORT_LEASE = { leaseMs: 1_500 }
const add = async (client: Client, key = 'p') =>
  (await client.actor(page, key).ask({ type: 'add' })).snapshot.context.n

test('a member that wakes after a takeover does not respond to what was asked meanwhile', async t => {
  const cluster = await OperatedCluster.open(t, actors)
  const link = await cluster.link()
  const former = await cluster.member('a', { servers: link.url }, SHORT_LEASE)
  const client = await cluster.client()
  await add(client)
  await link.partition()
  await cluster.member('b', {}, SHORT_LEASE)
  await add(client)
  const seen: number[] = []
  client.actor(page, 'p').subscribe(({ context }) => void seen.push(context.n))
  const handle = client.actor(book, 'b')
  await handle.start(0)
  const output = handle.output().catch(String)
  await Promise.all([handle.getSnapshot(), add(client)])
  await link.heal()
  await probed(former, 'readyz', /^200/)
  await Promise.all([handle.send({ type: 'GO' }), add(client)])
  assert.equal(await output, 'printed')
  await until(() => seen.includes(4) || undefined)
  assert.deepEqual(seen, [3, 4])
})

test('the inspector of a member that may have a successor shows no old states', async t => {
  const cluster = await OperatedCluster.open(t, actors)
  const link = await cluster.link()
  const inspect = { actors: [{ type: 'page' }], port: 0 }
  const former = (await cluster.member('a', { servers: link.url }, SHORT_LEASE, { inspect })) as ClusterMember
  await add(former)
  await link.partition()
  await add(await cluster.member('b', {}, SHORT_LEASE))
  for (const query of ['', '?actor=page/p']) {
    using viewer = await Listener.open(`${former.inspectUrl?.replace(/^http/, 'ws')}${query}`)
    let isClosed = false
    void viewer.closed.then(() => {
      isClosed = true
    })
    await until(() => isClosed || viewer.heard.length > 0 || former.owned.length === 0 || undefined)
    assert.deepEqual(viewer.heard, [])
  }
  await link.heal()
})

test('an owner that cannot renew its lease responds to reads while it has no successor', async t => {
  const cluster = await OperatedCluster.open(t, actors)
  const member = await cluster.member('a', {}, SHORT_LEASE)
  await add(member)
  const { streams } = (await cluster.access()).connection.jsm
  await streams.update('KV_perdure_members', { max_msg_size: 1 })
  await probed(member, 'readyz', /^503.*(lease|cannot store)/)
  assert.equal((await member.actor(page, 'p').getSnapshot())?.context.n, 1)
  await streams.update('KV_perdure_members', { max_msg_size: -1 })
})

test('refused credentials are reported, and their file is read again', async t => {
  const [first, second] = [nkeyUser(), nkeyUser()]
  const cluster = await OperatedCluster.open(t, actors, { config: first.config })
  const nkeySeed = cluster.path('user.nk')
  writeFileSync(nkeySeed, first.seed)
  const member = await cluster.member('a', { nkeySeed })
  await add(member)
  writeFileSync(nkeySeed, second.seed.subarray(0, 20))
  await cluster.replaceServer({ config: second.config })
  await probed(member, 'readyz', /^503.*refuses the credentials/)
  assert.match(cluster.log, /refuses the credentials/)
  writeFileSync(nkeySeed, second.seed)
  assert.equal(await add(member), 2)
  await probed(member, 'readyz', /^200/)
})

test('a .creds file is read again, also after it was empty', async t => {
  const [first, second] = [operatorUser(), operatorUser()]
  const cluster = await OperatedCluster.open(t, actors, { config: first.config })
  const credentialsFile = cluster.path('user.creds')
  writeFileSync(credentialsFile, first.creds)
  const options = { servers: cluster.server.url, credentialsFile }
  const connection = await connectCluster(options, 'test', limitsWith(testLimits))
  t.after(() => connection.nc.close())
  writeFileSync(credentialsFile, '')
  await cluster.replaceServer({ config: second.config })
  assert.match(await until(() => connection.problem), /refuses the credentials/)
  writeFileSync(credentialsFile, second.creds)
  await until(() => (connection.isConnected && connection.problem === undefined) || undefined)
})

test('under a lowered max_payload large commits are written and earlier ones read; one too low is reported', async t => {
  const cluster = await OperatedCluster.open(t, actors, { maxPayloadBytes: 8 * 1024 ** 2 })
  const member = await cluster.member('a')
  await member.actor(book, 'before').start(8)
  await cluster.replaceServer()
  await member.actor(book, 'after').start(8)
  await member.stop()
  const empty = await cluster.member('b')
  assert.equal(await add(empty, 'p-7'), 3)
  await cluster.replaceServer({ maxPayloadBytes: 100_000 })
  await probed(empty, 'readyz', /^503.*max_payload of at least/)
})

test('a connection knows that its new server is unfit before it reports the reconnect', async t => {
  const cluster = await OperatedCluster.open(t, actors)
  await cluster.member('a')
  const { connection } = await cluster.access()
  const { promise: problem, resolve } = Promise.withResolvers<string | undefined>()
  connection.onChange(state => state === 'connected' && resolve(connection.problem))
  await cluster.replaceServer({ maxPayloadBytes: 100_000 })
  assert.match(String(await problem), /max_payload of at least/)
})

test('a running member lowers its limits with max_payload, and logs when a record would not fit', async t => {
  const jetstream = 'limits { batch { max_msgs: 120 } }'
  const cluster = await OperatedCluster.open(t, actors, {
    jetstream,
    maxPayloadBytes: 8 * 1024 ** 2,
  })
  const member = await cluster.member('a')
  await member.actor(book, 'before').start(5)
  await cluster.replaceServer({ jetstream })
  await assert.rejects(member.actor(book, 'after').start(5), /1566720/)
  assert.equal(await add(member, 'p-4'), 2)
  await cluster.replaceServer({ jetstream, maxPayloadBytes: 600_000 })
  await until(() => /could not adapt to .*max_payload.*batches of at least/.test(cluster.log) || undefined)
})

test('settings that cannot be stored again are logged', async t => {
  const cluster = await OperatedCluster.open(t, actors)
  const member = await cluster.member('a', { blobQuotaBytes: 1e6 }, {}, { redact: ['card'], paused: true })
  await add(member)
  const { streams } = (await cluster.access()).connection.jsm
  await streams.update('KV_perdure_shards', { max_msg_size: 1 })
  for (const key of ['redact', 'blob-quota', 'cluster.pause'])
    await streams.purge('KV_perdure_shards', { filter: `$KV.perdure_shards.${key}` })
  for (const what of ['redact', 'quota', 'pause'])
    await until(() => new RegExp(`could not .*${what}.*exceeds maximum`).test(cluster.log) || undefined)
  await streams.update('KV_perdure_shards', { max_msg_size: -1 })
})

test("a member with a running one's id is refused; one that was replaced while it was away stops", async t => {
  const cluster = await OperatedCluster.open(t, actors)
  const link = await cluster.link()
  const first = await cluster.member('a', { member: 'web', servers: link.url })
  await add(first)
  await assert.rejects(cluster.member('b', { member: 'web' }, { leaseMs: NEVER_MS }), {
    code: 'ClusterRefused',
    message: /has the id 'web'/,
  })
  await link.refuse()
  const second = await cluster.member('b', { member: 'web' }, SHORT_LEASE)
  await link.heal()
  assert.match((await until(() => cluster.failures[0])).message, /has the id 'web'/)
  await probed(first, 'healthz', /^503.*has the id/)
  assert.equal(await add(second), 2)
})

test('a member waits for one with its id that is leaving, but not for ever', async t => {
  const cluster = await OperatedCluster.open(t, actors)
  const leaving = (await cluster.member('a', { member: 'web' }, SHORT_LEASE)) as ClusterMember
  await add(leaving)
  await leaving.drain()
  const start = (limits: object) => cluster.member('b', { member: 'web' }, limits)
  await assert.rejects(start({ leaseMs: NEVER_MS, stopMsMax: 1 }), /has the id 'web'/)
  const { nc } = (await cluster.access()).connection
  const leave = async () => {
    for await (const _ of nc.subscribe('$KV.perdure_members.web', { max: 3 }));
    await leaving.stop()
  }
  const [next] = await Promise.all([start({ stopMsMax: TIMEOUT_MS }), leave()])
  assert.equal(await add(next), 2)
})

test('a member whose cluster was lost and created anew stops, and its directory brings the actors back', async t => {
  const cluster = await OperatedCluster.open(t, actors)
  const link = await cluster.link()
  await add(await cluster.member('a', { servers: link.url }))
  await link.refuse()
  await cluster.replaceServer({ storeDir: cluster.path('wiped') })
  await (await cluster.member('empty')).stop()
  await link.heal()
  assert.match((await until(() => cluster.failures[0])).message, /keep this directory/)
  await assert.rejects(cluster.member('a'), /--accept-log-loss/)
  await cluster.replaceServer({ storeDir: cluster.path('wiped again') })
  const recovered = await cluster.member('a', { acceptLogLoss: true }, { logRemadeWaitMs: 1 })
  assert.equal(await add(recovered), 2)
})

test('after a restore with more shards a client goes on, and a former member stops', async t => {
  const cluster = await OperatedCluster.open(t, actors)
  const link = await cluster.link()
  const former = await cluster.member('a', { servers: link.url })
  const client = await cluster.client()
  const addToAll = () => Promise.all(Array.from({ length: 10 }, (_, at) => add(client, `k-${at}`)))
  await addToAll()
  await former.backup(cluster.path('backup'))
  await link.refuse()
  // The client stays connected.
  const { streams } = (await cluster.access()).connection.jsm
  for (const name of await streams.names().next()) await streams.delete(name)
  await restoreAndResume(cluster.path('backup'), '--nats', cluster.server.url, '--shards', '3')
  const [totals] = await Promise.all([addToAll(), cluster.member('b', { shards: 3 }, SHORT_LEASE)])
  assert.deepEqual(totals, Array(10).fill(2))
  await link.heal()
  await probed(former, 'healthz', /^503.*was restored/)
  assert.deepEqual(await addToAll(), Array(10).fill(3))
  assert.equal(await client.count(page), 10)
  for await (const { error } of client.deadLetters.list()) assert.fail(error.message)
})

test('a shard whose commits keep failing says why in the log, a probe, the doctor and an erasure', async t => {
  const cluster = await OperatedCluster.open(t, actors)
  const member = await cluster.member('a', {}, { stalledMs: 1_000 })
  await add(member, 'erased')
  const { streams } = (await cluster.access()).connection.jsm
  await streams.update('PERDURE_JOURNAL', { subjects: ['perdure.j.0.>'] })
  const added = add(member)
  const reason = /appending to the log of shard 0 keeps failing: .*no responders/
  await assert.rejects(member.actor(page, 'erased').erase(), reason)
  await probed(member, 'readyz', reason)
  assert.match(cluster.log, reason)
  await cluster.finds(reason)
  await streams.update('PERDURE_JOURNAL', { subjects: ['perdure.j.>'] })
  assert.equal(await added, 1)
  await probed(member, 'readyz', /^200/)
})

test('a shard that cannot read its commands says why, until it can', async t => {
  const cluster = await OperatedCluster.open(t, actors)
  const member = await cluster.member('a', {}, { stalledMs: 1_000 })
  await add(member)
  const { consumers } = (await cluster.access()).connection.jsm
  const stream = 'PERDURE_COMMANDS'
  const deleteConsumers = async () => {
    for await (const { name } of consumers.list(stream)) await consumers.delete(stream, name)
  }
  await until(async () => {
    await deleteConsumers()
    return /the consumer of .* keeps failing/.test(cluster.log) || undefined
  })
  assert.equal(await add(member), 2)
  await probed(member, 'readyz', /^200/)
})

test('a backup that fails says why in the log, and in the doctor until one succeeds', async t => {
  const cluster = await OperatedCluster.open(t, actors)
  const member = await cluster.member('a')
  await add(member)
  writeFileSync(cluster.path('blocked.unfinished'), '')
  await assert.rejects(member.backup(cluster.path('blocked')), /already exists/)
  assert.match(cluster.log, /a backup has failed.*already exists/)
  await cluster.finds(/^poor backup: the last one failed .*already exists/)
  await member.backup(cluster.path('backup'))
  assert.doesNotMatch(JSON.stringify(await (member as ClusterMember).api.doctor()), /last one failed/)
})

test('a backup outlasts a silence or a lost connection, and gives up after a long outage', async t => {
  const cluster = await OperatedCluster.open(t, actors)
  await add(await cluster.member('a'))
  const link = await cluster.link()
  const access = await cluster.accessTo(link.url, testLimits)
  const backup = (name: string, remoteAwayMsMax: number, onStep: (step: string) => unknown) =>
    backupCluster(cluster.path(name), {
      warn() {},
      ...access,
      clock: new SystemClock(),
      limits: limitsWith({ remoteAwayMsMax }),
      holder: { ...thisProcess(), since: 0 },
      signal: t.signal,
      copies: async () => [],
      onProgress: (step, done) => void (done === 0 && onStep(step)),
    })
  /** Until a request has timed out. */
  const silence = async () => {
    await link.partition()
    await access.connection.jsm.getAccountInfo().catch(() => {})
    await link.heal()
  }
  const faults = new Map([
    ['copying shards', silence],
    ['reading the log', () => link.cut()],
  ])
  const { warnings } = await backup('whole', NEVER_MS, step => faults.get(step)?.())
  assert.deepEqual(warnings, [])
  await assert.rejects(
    backup('none', 1_000, () => link.refuse()),
    /the backup has waited 1000 ms for NATS/,
  )
  assert.equal(existsSync(cluster.path('none')), false)
})
