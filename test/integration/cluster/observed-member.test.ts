/** Observing a member: its metrics, its traces across a failover, its inspector, its health checks. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import { headers } from '@nats-io/transport-node'
import { context } from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace'
import { shardOf } from '#cluster/connection/names.ts'
import type { Message } from '#runtime/addons/inspector/protocol.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import type { RuntimeOptions } from '#runtime/index.ts'
import { type NatsServer, startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { Listener } from '#test/runtime/addons/inspector/orders.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { ledger, watchedOrder } from '#test/support/engine-watched.ts'
import { joinMember } from '#test/support/members.ts'
import { connectionTo } from '#test/support/nats/nats-fixture.ts'
import { Scrape } from '#test/support/prometheus-text.ts'
import { TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const PROGRAM = new URL('../../support/hanging-member.ts', import.meta.url)
const SHARDS = 4
const TRACE = '4bf92f3577b34da6a3ce929d0e0e4736'

const exporter = new InMemorySpanExporter()
const provider = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] })
context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
after(() => context.disable())

const order = watchedOrder(async () => 'paid')

// Shared, so that members stop before the server: a test's cleanup hooks run in the order of registration.
let server: NatsServer
before(async () => {
  server = await startNatsServer()
})
after(() => server.stop())

const clusterOf = (name: string, member: string) => ({ servers: server.url, shards: SHARDS, name, member })

// It is removed at the end, when no member writes to it any more.
const root = mkdtempSync(join(tmpdir(), 'perdure-observed-'))
after(() => rmSync(root, { recursive: true, force: true, maxRetries: 20 }))
const newDirectory = () => mkdtempSync(join(root, 'member-'))

async function hangingMember(t: TestContext, name: string) {
  const options = { path: newDirectory(), cluster: clusterOf(name, 'hanging'), limits: testLimits }
  const child = new ChildProgram(PROGRAM, [JSON.stringify(options)])
  t.after(() => child.end())
  const lines: string[] = []
  child.output.on('line', line => lines.push(line))
  await until(() => (lines.includes('ready') ? true : undefined))
  return { end: () => child.end(), lines }
}

async function observedMember(
  t: TestContext,
  name: string,
  options: Partial<RuntimeOptions> = {},
): Promise<ClusterMember> {
  const runtime = await joinMember({
    actors: [order, ledger],
    path: newDirectory(),
    control: false,
    metrics: true,
    tracing: provider.getTracer('test'),
    cluster: clusterOf(name, 'watched'),
    ...options,
  })
  t.after(() => runtime.stop())
  return runtime
}

async function scraped(member: ClusterMember): Promise<Scrape> {
  return new Scrape(await member.metrics())
}

/** The first scrape for which the condition holds. */
function scrapedWhen(member: ClusterMember, holds: (scrape: Scrape) => boolean): Promise<Scrape> {
  let text = ''
  return until(
    async () => {
      text = await member.metrics()
      const scrape = new Scrape(text)
      return holds(scrape) ? scrape : undefined
    },
    () => text,
  )
}

/** True when the member owns its assigned shards and is the standby of all others. */
function settled(member: ClusterMember): true | undefined {
  const roles = member.shards.map(shard => shard.isOwned)
  return roles.length === SHARDS && member.owned.length === member.membership.wanted().own.size
    ? true
    : undefined
}

async function assertTraceContinued(): Promise<void> {
  const traced = () => exporter.getFinishedSpans().filter(span => span.spanContext().traceId === TRACE)
  const names = () => traced().map(span => span.name)
  // The ledger may apply BOOK after the order is packed.
  for (const name of ['apply order/$recover', 'run order/charge', 'apply order/$result', 'apply ledger/BOOK'])
    await until(
      () => names().includes(name) || undefined,
      () => `no ${name} in ${names().join(', ')}`,
    )
  const run = traced().find(span => span.name === 'run order/charge')
  assert.equal(run?.attributes['perdure.attempt'], 2)
}

test('a trace started outside continues across a failover, and metrics count the takeover', async t => {
  const hanging = await hangingMember(t, 'failover')
  const member = await observedMember(t, 'failover')
  await until(() => settled(member))
  const own = member.owned.length
  // A standby reports no lag until the owner has written its claim to the log.
  const before = await scrapedWhen(member, scrape => {
    const lags = scrape.byLabels('perdure_cluster_standby_lag_messages', 'shard')
    return Object.keys(lags).length >= SHARDS - own
  })
  assert.ok(own > 0 && own < SHARDS, `${own} of ${SHARDS}`)
  assert.deepEqual(before.byLabels('perdure_cluster_shards', 'role'), {
    owner: own,
    standby: SHARDS - own,
    broken: 0,
  })
  assert.equal(
    Object.keys(before.byLabels('perdure_cluster_standby_lag_messages', 'shard')).length,
    SHARDS - own,
  )
  assert.equal(before.value('perdure_cluster_members'), 2)

  const key = Array.from({ length: 100 }, (_, n) => `o-${n}`).find(
    one => member.membership.owner(shardOf(`order/${one}`, SHARDS))?.member === 'hanging',
  )
  const nats = await connectionTo(t, server.url)
  const head = headers()
  head.set('Nats-Msg-Id', `order/${key}/birth`)
  head.set('traceparent', `00-${TRACE}-00f067aa0ba902b7-01`)
  nats.publish(`failover.cmd.order.${key}`, '{"type":"$start"}', { headers: head })
  await until(() => (hanging.lines.includes('charging 1') ? true : undefined))
  await hanging.end()

  await member.actor(order, key!).waitFor(snapshot => snapshot.matches('packed'), { timeoutMs: TIMEOUT_MS })
  await until(() => (member.owned.length === SHARDS ? true : undefined))
  await assertTraceContinued()

  // An inbox may still hold messages, and a lease renewal may be late.
  const now = await scrapedWhen(
    member,
    scrape =>
      scrape.value('perdure_cluster_inbox_messages') === 0 &&
      scrape.value('perdure_cluster_lease_valid') === 1 &&
      scrape.value('perdure_cluster_lease_age_seconds') < 3,
  )
  assert.deepEqual(now.byLabels('perdure_cluster_shards', 'role'), { owner: SHARDS, standby: 0, broken: 0 })
  const taken = now.byLabels('perdure_cluster_shards_taken_total', 'from')
  assert.equal(taken.dead, SHARDS - own)
  assert.equal(taken.order, own)
  assert.equal(now.value('perdure_cluster_connected'), 1)
  assert.equal(now.value('perdure_cluster_lease_valid'), 1)
  assert.equal(now.value('perdure_cluster_inbox_messages'), 0)
  const appends = now.byLabels('perdure_cluster_appends_total', 'outcome')
  assert.ok(appends.stored! > 0)
  assert.equal(
    now.histogram('perdure_cluster_append_seconds').count,
    Object.values(appends).reduce((sum, count) => sum + count, 0),
  )
  assert.ok(now.histogram('perdure_cluster_append_bytes').sum > 0)
  const epochs = now.byLabels('perdure_cluster_shard_epoch', 'shard')
  assert.equal(Object.keys(epochs).length, SHARDS)
  assert.equal(now.byLabels('perdure_commands_total', 'type', 'kind', 'outcome')['order result applied'], 1)
  assert.ok(now.value('perdure_journal_position') > 0, 'the positions of all shards together')
})

const isFarewell = (address: string) => (message: Message) =>
  message.type === '@xstate.snapshot' && message.sessionId === address && message.event.type === '$elsewhere'

test("a member's handles trace their commands, and its inspector shows actors of its shards", async t => {
  const inspect = { actors: [{ type: 'order' }], port: 0 }
  const member = await observedMember(t, 'shown', { inspect })
  await until(() => settled(member))
  using viewer = await Listener.open(member.inspectUrl!.replace(/^http/, 'ws'))
  exporter.reset()
  // Enough keys to cover several shards.
  const keys = Array.from({ length: 8 }, (_, n) => `i-${n}`)
  for (const key of keys) await member.actor(order, key).start(undefined)
  for (const key of keys)
    await viewer.until(
      ({ type, sessionId }) => type === '@xstate.actor' && sessionId.includes(`order/${key}`),
      `order/${key}`,
    )
  assert.ok(new Set(keys.map(key => shardOf(`order/${key}`, SHARDS))).size > 1)
  const spans = exporter.getFinishedSpans()
  const sent = spans.filter(span => span.name === 'send order/$start')
  assert.equal(sent.length, keys.length)
  const applied = spans.filter(span => span.name === 'apply order/$start')
  assert.deepEqual(
    new Set(applied.map(span => span.parentSpanContext?.spanId)),
    new Set(sent.map(span => span.spanContext().spanId)),
  )
  // A viewer that connects later is shown the existing actors.
  using late = await Listener.open(member.inspectUrl!.replace(/^http/, 'ws'))
  for (const key of keys)
    await late.until(({ sessionId }) => sessionId.includes(`order/${key}`), `order/${key}, late`)
  // An order that moved before it was packed would change its state after its last snapshot here.
  for (const key of keys)
    await member.actor(order, key).waitFor(snapshot => snapshot.matches('packed'), { timeoutMs: TIMEOUT_MS })
  // The inspector reports exactly the actors that move to another member.
  await observedMember(t, 'shown', { cluster: clusterOf('shown', 'other') })
  await until(() => member.owned.length < SHARDS || undefined)
  await until(() => settled(member))
  const moved = keys.filter(key => !member.owned.includes(shardOf(`order/${key}`, SHARDS)))
  assert.ok(moved.length > 0 && moved.length < keys.length, `${moved}`)
  for (const key of moved) {
    const last = await viewer.until(isFarewell(`order/${key}`), `that order/${key} is elsewhere`)
    assert.ok(last.type === '@xstate.snapshot')
    assert.deepEqual(last.snapshot.value, (await member.actor(order, key).getSnapshot())?.value)
  }
  for (const key of keys)
    assert.equal(viewer.heard.some(isFarewell(`order/${key}`)), moved.includes(key), key)
})

test('a member is ready once it has its shards, and not while NATS is down', async t => {
  const member = await observedMember(t, 'ready')
  const http = createServer(member.handler).listen(0, '127.0.0.1')
  t.after(() => http.close())
  await once(http, 'listening')
  const url = `http://127.0.0.1:${(http.address() as AddressInfo).port}`
  const asked = async (path: string) => {
    const answer = await fetch(`${url}${path}`)
    return { status: answer.status, text: await answer.text() }
  }
  await until(async () => ((await asked('/readyz')).status === 200 ? true : undefined))
  assert.equal(member.owned.length, SHARDS)
  assert.match((await asked('/metrics')).text, /perdure_cluster_shards\{role="owner"\} 4/)
  await server.kill()
  const away = await until(async () => {
    const answer = await asked('/readyz')
    return answer.status === 503 ? answer : undefined
  })
  assert.match(away.text, /no connection to NATS|has not renewed its lease/)
  assert.equal((await asked('/healthz')).status, 200)
  assert.match((await asked('/metrics')).text, /perdure_cluster_connected 0/)
  await server.restart()
  await until(async () => ((await asked('/readyz')).status === 200 ? true : undefined))
  assert.ok((await scraped(member)).value('perdure_cluster_reconnects_total') >= 1)
})
