/** Consumer groups read journals: they outlast the stream of events, hold back retention, and keep their keys through restores. */
import assert from 'node:assert/strict'
import { copyFileSync, existsSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { limitsWith } from '#actors/limits/limits.ts'
import type { Command } from '#actors/model/command.ts'
import { LogFloors } from '#cluster/checkpoints/log-floor.ts'
import { namesOf } from '#cluster/connection/names.ts'
import { openDatabase } from '#journal/files/database.ts'
import { hasEarlierSchema, openJournal } from '#journal/index.ts'
import { thisProcess } from '#runtime/compose.ts'
import { commitOffline } from '#runtime/core/shard/offline-operations.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import type { Sync } from '#runtime/features/consumer-groups/group-state.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { GroupHolds } from '#runtime/hosts/member/shards/group-holds.ts'
import {
  activity,
  type Client,
  type ConsumerGroup,
  connect,
  defineWorkflow,
  type Runtime,
} from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { all, BackupFixture, report } from '#test/support/bank.ts'
import { connectionFor } from '#test/support/cluster-log.ts'
import { connectionTo, managerOf, serverFor } from '#test/support/nats/nats-fixture.ts'
import { type News, newsroom, publish } from '#test/support/newsroom.ts'
import { OperatedCluster } from '#test/support/operated-cluster.ts'
import { restoreAndResume } from '#test/support/restores.ts'
import { filesWith } from '#test/support/stored-text.ts'
import { NEVER_MS, TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { until, untilCostly, untilEqual, untilMatches } from '#test/support/until.ts'

const billing = (type: string) =>
  defineWorkflow({
    type,
    version: '1',
    retainMs: 1,
    rememberIdsMs: 1,
    actors: { render: activity(async ({ input }: { input: string }) => new Blob([input])) },
    types: { emitted: {} as { type: 'billed'; pdf: Blob } },
    *run({ render, emit, key }) {
      for (const page of [1, 2]) emit({ type: 'billed', pdf: yield* render(`${type} ${key} ${page}`) })
    },
  })
const [bill, draft] = [billing('bill'), billing('draft')]
const limits = { ...testLimits, retentionSweepMs: 250, leaveMsMax: 100, stopMsMax: 100 }
const steady = { leaseMs: TIMEOUT_MS }
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f']
const OLDER_SYNC = { type: 'SYNC', consumer: 'old', generation: 1, concurrency: 1, leaseMs: 1, results: [] }
const numbers = (count: number) => Array.from({ length: count }, (_, n) => n)
const handled = (group: ConsumerGroup<unknown>, count: number) =>
  untilCostly(async () => (await group.status()).handled >= count || undefined)
const removed = (client: Client, type: typeof bill) =>
  untilCostly(async () => (await client.count(type)) === 0 || undefined)

async function open(t: TestContext) {
  const fixture = await BackupFixture.open(t, [bill, draft, newsroom])
  const { url } = await serverFor(t)
  const { streams } = await managerOf(await connectionTo(t, url))
  const member = (name = 'perdure', shards = 3) =>
    fixture.start(name, { limits, cluster: { servers: url, name, shards } })
  const copied = (count: number) =>
    until(async () => (await streams.info('PERDURE_EVENTS')).state.last_seq >= count || undefined)
  return { fixture, url, streams, member, copied }
}

/** Handles stories until the group has handled that many in all. Returns them by actor, with their idempotency keys. */
async function read(client: Client, count: number, name = 'readers') {
  const group: ConsumerGroup<News> = await client.consumerGroup(name, newsroom)
  const got: Record<string, [n: number, key: string][]> = {}
  await using _ = group.consume(({ key, event, idempotencyKey }) => {
    if (event.type === 'story') got[key] = [...(got[key] ?? []), [event.n, idempotencyKey]]
  }, steady)
  await handled(group, count)
  return got
}

/** Sends what a client before format 6 sent to its group, which then stores the state of a group of that time. */
function sendAsOlder(runtime: Runtime, name: string, event: object): Promise<Response> {
  const init = {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(event),
  }
  return runtime.fetch(new Request(`http://localhost/actors/perdure:group/${name}/send`, init))
}

for (const loss of ['none, embedded', 'expired', 'deleted'] as const)
  test(`a consumer that was down gets every event in order, with its blobs (stream: ${loss})`, async t => {
    const { fixture, url, streams, member, copied } = await open(t)
    const isEmbedded = loss === 'none, embedded'
    const runtime = await (isEmbedded ? fixture.start('one', { limits }) : member())
    const mailer = await runtime.consumerGroup('mailer', bill)
    for (const type of [bill, draft])
      await Promise.all(KEYS.map(key => runtime.actor(type, key).start(undefined, { until: 'done' })))
    await removed(runtime, draft)
    assert.equal(await runtime.count(bill), KEYS.length)
    if (loss !== 'deleted') {
      const { stdout } = await perdure(
        undefined,
        'doctor',
        '--json',
        ...(isEmbedded ? ['--path', fixture.path('one')] : ['--nats', url]),
      )
      assert.match(stdout, /'mailer' holds back the retention of 'bill': 12 unhandled/)
    }
    if (loss === 'deleted') await streams.delete('PERDURE_EVENTS')
    if (loss === 'expired') {
      await copied(24)
      await streams.update('PERDURE_EVENTS', { max_age: 100e6, duplicate_window: 0 })
      await until(async () => (await streams.info('PERDURE_EVENTS')).state.messages === 0 || undefined)
    }
    const got = new Map(KEYS.map(key => [key, [] as string[]]))
    mailer.consume(async ({ key, event }) => got.get(key)?.push(await event.pdf.text()), steady)
    await handled(mailer, 12)
    assert.deepEqual(
      [...got.values()],
      KEYS.map(key => [`bill ${key} 1`, `bill ${key} 2`]),
    )
    assert.deepEqual(await mailer.status(), { handled: 12, deadLettered: 0, pending: 0, retrying: 0 })
    await removed(runtime, bill)
  })

test("a shard's owner holds a reader's page until it has a wanted event, and returns only those", async t => {
  const runtime = (await (await open(t)).member('perdure', 1)) as ClusterMember
  const request = { type: 'newsroom', after: '1.0:0', wanted: ['story'], signal: t.signal }
  const pages: string[][] = []
  let publishing: Promise<void> | undefined
  const publishAll = async () => {
    for (const n of numbers(20)) await publish(runtime, `${n}`, { type: 'rumour' })
    await publish(runtime, 'a', { type: 'rumour' }, 1)
  }
  for await (const { events } of runtime.api.eventLog(request)) {
    publishing ??= publishAll()
    pages.push(events.map(({ event }) => event.type))
    if (pages.flat().includes('story')) break
  }
  await publishing
  assert.deepEqual(pages.flat(), ['story'])
  // Two pages come at once, and one more whenever the owner has waited for 10 s.
  assert.ok(pages.length < 15, `${pages.length} pages`)
})

test('a consumer that keeps up sends its results with its next report, or after 100 ms', async t => {
  const runtime = (await (await open(t)).member('perdure', 1)) as ClusterMember
  const group = await runtime.consumerGroup('readers', newsroom)
  let deliveries = 0
  await using _ = group.consume(() => deliveries++, steady)
  for (const [index, key] of KEYS.entries()) {
    await publish(runtime, key, 0)
    await until(() => deliveries > index || undefined)
  }
  await handled(group, KEYS.length)
  const history = await runtime.api.history({ address: 'perdure:group/readers' })
  const syncs = history.flatMap(({ command }) =>
    command?.kind === 'message' && command.event.type === 'SYNC'
      ? (command.event as unknown as Sync & { at: number })
      : [],
  )
  const pausesMs = syncs.flatMap(({ at, concurrency, ranges = [] }, index) =>
    concurrency > 0 && ranges.length === 0 ? at - syncs[index - 1]!.at : [],
  )
  // A stall only lengthens a pause.
  assert.ok(pausesMs.length > 0 && pausesMs.every(ms => ms >= 99), `${pausesMs}`)
})

test('through restores to other shapes, groups get exactly what they had not handled, under the same keys', async t => {
  const { fixture, url, streams, member, copied } = await open(t)
  const first = await member()
  const group = await first.consumerGroup('readers', newsroom)
  await first.consumerGroup('idle', newsroom)
  await publish(first, 'slow', ...numbers(200))
  for (const key of KEYS) await publish(first, key, 0)
  const consumer = group.consume(({ key }) => key === 'slow' && new Promise(() => {}), {
    ...steady,
    attemptMs: NEVER_MS,
  })
  await handled(group, 6)
  await consumer.stop()
  for (const key of KEYS) await publish(first, key, 1)
  await copied(212)
  await streams.purge('PERDURE_EVENTS', { seq: 150 })
  await report('backup', fixture.path('1'), '--nats', url)
  const rest = async (client: Client) => [await read(client, 212), await read(client, 212, 'idle')] as const
  const expected = await rest(first)
  assert.deepEqual([expected[0].slow?.map(([n]) => n), expected[0].a?.length], [numbers(200), 1])
  await fixture.stopAll()

  await restoreAndResume(fixture.path('1'), '--nats', url, '--cluster-name', 'second', '--shards', '2')
  const second = await member('second', 2)
  await report('backup', fixture.path('2'), '--nats', url, '--cluster-name', 'second')
  assert.deepEqual(await rest(second), expected)
  await restoreAndResume(fixture.path('2'), fixture.path('third'))
  assert.deepEqual(await rest(await fixture.start('third')), expected)
  await fixture.stopAll()
  for (const name of ['perdure', 'second', 'third']) fixture.verify(name)
})

test('a group of an earlier release drains the stream under its keys, and then reads the journals', async t => {
  const { fixture, url, streams, member, copied } = await open(t)
  const first = await member()
  await first.actor(bill, 'kept').start(undefined, { until: 'done' })
  await first.actor(bill, 'secret').start(undefined, { until: 'done' })
  await removed(first, bill)
  for (const key of KEYS) await publish(first, key, 0, 1)
  await copied(16)
  for (const [name, type] of [
    ['readers', 'newsroom'],
    ['mailer', 'bill'],
  ] as const) {
    const created = await sendAsOlder(first, name, { type: 'CREATE', source: { type }, offset: '0.0.0.0' })
    assert.ok(created.ok, await created.text())
  }
  await first.consumerGroup('newer', newsroom)
  await report('backup', fixture.path('backup'), '--nats', url)
  await fixture.stopAll()

  await restoreAndResume(fixture.path('backup'), fixture.path('embedded'))
  const embedded = await fixture.start('embedded')
  const expected = await read(embedded, 12)
  assert.match(expected.a?.[0]?.[1] ?? '', /^readers:\d+:1\.\d+$/)
  // Only the stream had the events of these actors.
  await embedded.actor(bill, 'secret').erase()
  const keys: string[] = []
  const mailer = await embedded.consumerGroup('mailer', bill)
  mailer.consume(({ key }) => keys.push(key), steady)
  await handled(mailer, 2)
  assert.deepEqual(keys, ['kept', 'kept'])
  assert.ok(
    !filesWith(fixture.path('embedded'), 'secret').includes(join(fixture.path('embedded'), 'journal.db')),
  )

  // In the restored cluster, all these events are from before its format began.
  await restoreAndResume(fixture.path('backup'), '--nats', url, '--cluster-name', 'second')
  const second = await member('second')
  await publish(second, 'a', 2)
  const got = await read(second, 13)
  assert.equal(got.a?.pop()?.[0], 2)
  assert.deepEqual(got, expected)
  await publish(second, 'a', 3)
  assert.deepEqual(
    (await read(second, 14)).a?.map(([n]) => n),
    [3],
  )
  await streams.delete('SECOND_EVENTS')
  await publish(second, 'a', 4)
  assert.deepEqual(
    (await read(second, 15)).a?.map(([n]) => n),
    [4],
  )
})

test('a group of an earlier release holds back retention, and is told what only a lost stream had', async t => {
  const { streams, member, copied } = await open(t)
  const runtime = await member()
  // It began in a stream that no longer exists, and has an event of it pending.
  await sendAsOlder(runtime, 'mailer', { type: 'CREATE', source: { type: 'bill' }, offset: '0.0.0.1' })
  const letter = { type: 'REDELIVER', generation: 1, offset: '1.1.1.1', actor: 1, reason: '' }
  await sendAsOlder(runtime, 'mailer', letter)
  for (const type of [bill, draft]) await runtime.actor(type, 'a').start(undefined, { until: 'done' })
  await removed(runtime, draft)
  await copied(4)
  await streams.purge('PERDURE_EVENTS')
  const got: string[] = []
  const mailer = await runtime.consumerGroup('mailer', bill)
  mailer.consume(async ({ event }) => got.push(await event.pdf.text()), steady)
  await handled(mailer, 2)
  await until(async () => (await mailer.status()).deadLettered === 1 || undefined)
  assert.deepEqual([got, (await mailer.status()).missed?.length], [['bill a 1', 'bill a 2'], 1])
  assert.match((await all(runtime.deadLetters.list()))[0]?.error.message ?? '', /no longer stored/)
})

test('only a group of an earlier release stops holding back retention after 7 days', async t => {
  const cluster = await OperatedCluster.open(t, [bill, draft])
  const runtime = (await cluster.member('a')) as ClusterMember
  await sendAsOlder(runtime, 'older', { type: 'CREATE', source: { type: 'bill' }, offset: '0.0.0.1' })
  await runtime.consumerGroup('newer', draft)
  for (const type of [bill, draft]) await runtime.actor(type, 'a').start(undefined, { until: 'done' })
  const { client, connection } = await cluster.access()
  const { streams } = connection.jsm
  await until(async () => (await streams.info('PERDURE_EVENTS')).state.last_seq >= 4 || undefined)
  const journal = runtime.shard(0)?.journal
  assert.ok(journal)
  const heldAfter = async (days: number) => {
    const clock = Object.assign(new SystemClock(), { now: () => Date.now() + days * 86_400_000 })
    const holds = new GroupHolds({ client, clock, limits: limitsWith(limits), logger: console })
    const { position } = journal
    const firstUnread = await holds.firstUnread(0, journal)
    return ['bill', 'draft'].filter(type => firstUnread(type) <= position)
  }
  for (const hasStream of [true, false]) {
    if (!hasStream) await streams.delete('PERDURE_EVENTS')
    assert.deepEqual(await heldAfter(6.9), ['bill', 'draft'])
    assert.deepEqual(await heldAfter(7.1), ['draft'])
  }
})

test('a group that an older client has created gets no event from before its creation', async t => {
  const runtime = await (await open(t)).member()
  await publish(runtime, 'a', 0)
  const { body } = await runtime.fetch(new Request('http://localhost/events/newsroom'))
  let offset: string | undefined
  for await (const text of body?.pipeThrough(new TextDecoderStream()) ?? []) {
    offset = /"offset":"(.+?)"/.exec(text)?.[1]
    if (offset !== undefined) break
  }
  await sendAsOlder(runtime, 'readers', { type: 'CREATE', source: { type: 'newsroom' }, offset })
  await publish(runtime, 'a', 1)
  assert.deepEqual(
    (await read(runtime, 1)).a?.map(([n]) => n),
    [1],
  )
})

test('a group that an older consumer has used keeps its keys when an embedded runtime moves to a cluster', async t => {
  const { fixture, url, member } = await open(t)
  const embedded = await fixture.start('embedded')
  await embedded.consumerGroup('readers', newsroom)
  await sendAsOlder(embedded, 'readers', OLDER_SYNC)
  await publish(embedded, 'a', 0, 1)
  await report('backup', fixture.path('backup'), '--path', fixture.path('embedded'))
  const expected = await read(embedded, 2)
  await restoreAndResume(fixture.path('backup'), '--nats', url, '--shards', '3')
  const runtime = await member()
  assert.deepEqual(await read(runtime, 2), expected)
})

test('a dead letter whose event was too large to copy can be retried after a move to a cluster', async t => {
  const { fixture, url, member } = await open(t)
  const embedded = await fixture.start('embedded')
  const group = await embedded.consumerGroup('readers', newsroom)
  await publish(embedded, 'a', { type: 'story', n: 1, text: 'x'.repeat(300_000) })
  const failing = group.consume(() => Promise.reject(new Error('down')), {
    ...steady,
    retry: { attempts: 1 },
  })
  await untilEqual(async () => (await group.status()).deadLettered, 1)
  await failing.stop()
  await report('backup', fixture.path('backup'), '--path', fixture.path('embedded'))
  await restoreAndResume(fixture.path('backup'), '--nats', url, '--shards', '1')

  const runtime = await member('perdure', 1)
  const [letter] = await all(runtime.deadLetters.list())
  await runtime.deadLetters.retry(letter!.id)
  const restored = await runtime.consumerGroup('readers', newsroom)
  const keys: string[] = []
  await using _ = restored.consume(({ key }) => keys.push(key), steady)
  // The first failure already counts as one. The wait ends once the retry has been handled, or has been given up too.
  await untilMatches(
    () => restored.status(),
    status => status.handled + status.deadLettered > 1,
  )
  assert.deepEqual(keys, ['a'])
})

test('a backup without the history gives a group its unhandled events from the stream, also of an entry that has partly expired', async t => {
  const { fixture, url, streams, copied } = await open(t)
  const start = () =>
    fixture.start('member', {
      cluster: { servers: url, shards: 1, checkpointHistory: false },
      limits: { checkpointEntriesMin: 2, checkpointEntriesPerActor: 1, checkpointCheckMs: 20 },
    })
  const first = await start()
  const group = await first.consumerGroup('readers', newsroom)
  await publish(first, 'slow', ...numbers(200))
  await publish(first, 'a', 0)
  const consumer = group.consume(({ key }) => key === 'slow' && new Promise(() => {}), {
    ...steady,
    attemptMs: NEVER_MS,
  })
  await handled(group, 1)
  await consumer.stop()
  const journal = (first as ClusterMember).shard(0)?.journal
  assert.ok(journal)
  // A checkpoint includes the entries that are not materialized.
  await until(() => journal.backlog().segments === 0 || undefined)
  const { position } = journal
  const floors = new LogFloors(await connectionFor(t, url), { names: namesOf() })
  await untilCostly(async () => {
    await publish(first, 'filler')
    return ((await floors.get(0))?.position ?? 0) > position || undefined
  })
  await fixture.stopAll()
  await copied(201)
  await streams.purge('PERDURE_EVENTS', { seq: 4 })
  const { warnings } = await report('backup', fixture.path('backup'), '--nats', url)
  assert.match(warnings.join(), /history of shard 0/)
  await restoreAndResume(fixture.path('backup'), fixture.path('embedded'))
  const embedded = await fixture.start('embedded')
  await publish(embedded, 'slow', 200)
  const restored = await embedded.consumerGroup('readers', newsroom)
  const got: [number, string][] = []
  restored.consume(
    ({ event, idempotencyKey }) => event.type === 'story' && got.push([event.n, idempotencyKey]),
    steady,
  )
  await until(() => got.at(-1)?.[0] === 200 || undefined)
  assert.equal(got.length, 198)
  assert.deepEqual(got.slice(0, -1), (await read(await start(), 201)).slow?.slice(3))
  assert.equal((await restored.status()).missed?.length, 1)
})

test('a consumer runs on through a restore with fewer shards', async t => {
  const { fixture, url, streams, member } = await open(t)
  const first = await member()
  await using client = await connect({ actors: [newsroom], servers: url, limits })
  const group = await client.consumerGroup('readers', newsroom)
  for (const key of KEYS) await publish(first, key, 0)
  await report('backup', fixture.path('backup'), '--nats', url)
  const effects = new Map<string, string>()
  const consumer = group.consume(
    ({ key, event, idempotencyKey }) => event.type === 'story' && effects.set(idempotencyKey, key + event.n),
    steady,
  )
  for (const key of KEYS) await publish(first, key, 1)
  await handled(group, 12)
  await fixture.stopAll()
  for (const name of await all(streams.names())) await streams.delete(name)
  await restoreAndResume(fixture.path('backup'), '--nats', url, '--shards', '2')
  const second = await fixture.start('second', { cluster: { servers: url } })
  for (const key of KEYS) await publish(second, key, 2)
  await Promise.race([
    handled(await second.consumerGroup('readers', newsroom), 12),
    consumer.closed.then(assert.ifError),
  ])
  assert.deepEqual(
    [...effects.values()].sort(),
    KEYS.flatMap(key => numbers(3).map(n => key + n)),
  )
})

const TO_SCHEMA_12 = `DROP TABLE command_id; DROP TABLE record_chunk; DROP INDEX actor_ended_by_entering;
  DROP TRIGGER actor_chunks_replaced; DROP TRIGGER actor_chunks_removed; PRAGMA user_version = 12`

for (const schema of ['this', 'an earlier'])
  test(`what a consumer reports of a lost journal does not make its restored group skip events (${schema} schema)`, async t => {
    const fixture = await BackupFixture.open(t, [newsroom])
    const first = await fixture.start('first')
    await first.consumerGroup('readers', newsroom)
    await first.backup(fixture.path('backup'))
    await publish(first, 'lost', 0)
    await read(first, 1)
    const entries = await all((first as EmbeddedRuntime).service.entries('perdure:group/readers', 0))
    const sync = entries
      .flatMap(({ command }) => (command.kind === 'message' ? command.event : []))
      .find(event => 'read' in event)
    assert.ok(sync)
    let backup = fixture.path('backup')
    if (schema === 'an earlier') {
      backup = fixture.path('earlier.db')
      copyFileSync(fixture.path('backup/journal.db'), backup)
      openDatabase(backup, {}).exec(TO_SCHEMA_12).close()
    }
    await restoreAndResume(backup, fixture.path('second'))
    assert.equal(hasEarlierSchema(fixture.path('second')), schema === 'an earlier')
    const second = await fixture.start('second', { paused: true })
    await second.resume()
    assert.equal(existsSync(fixture.path('second/restored-groups')), false)
    // A client sends it again if the disk was lost before the reply.
    assert.ok((await sendAsOlder(second, 'readers', sync)).ok)
    assert.equal((await (await second.consumerGroup('readers', newsroom)).status()).pending, 0)
    await publish(second, 'a', 1)
    assert.deepEqual(Object.keys(await read(second, 1)), ['a'])
    await fixture.stopAll()
    fixture.verify('second')
  })

test('a restore that notifies a group keeps the commands that were pending in the backup', async t => {
  const fixture = await BackupFixture.open(t, [newsroom])
  const first = await fixture.start('first')
  await first.consumerGroup('readers', newsroom)
  await publish(first, 'a', 0)
  await fixture.stopAll()
  // This is how a journal stores a message that one actor has sent and the other has yet to receive.
  const event = { type: 'PUBLISH', news: [{ type: 'story', n: 1 }] }
  const command: Command = { kind: 'message', commandId: 'sent', target: 'newsroom/a', event, unheard: true }
  const journal = openJournal({ path: fixture.path('first'), holder: { ...thisProcess(), since: 0 } })
  const deps = { journal, clock: new SystemClock(), limits: limitsWith(limits) }
  await commitOffline({ pending: [command] }, deps).finally(() => journal.close())
  await report('backup', fixture.path('backup'), '--path', fixture.path('first'))
  await restoreAndResume(fixture.path('backup'), fixture.path('second'))

  const restored = openJournal({ path: fixture.path('second'), readOnly: true })
  const targets = restored.pending().map(({ target }) => target)
  restored.close()
  assert.deepEqual(targets, ['perdure:group/readers', 'newsroom/a'])
})

test('a group keeps its events through two restores in quarantine, and passes nothing on when it is erased', async t => {
  const { fixture, url, member } = await open(t)
  const address = 'perdure:group/readers'
  const first = await fixture.start('first')
  const group = await first.consumerGroup('readers', newsroom)
  await publish(first, 'slow', ...numbers(200))
  await publish(first, 'a', 0)
  const consumer = group.consume(({ key }) => key === 'slow' && new Promise(() => {}), {
    ...steady,
    attemptMs: NEVER_MS,
  })
  await handled(group, 1)
  await consumer.stop()
  await report('quarantine', address, 'a test', '--path', fixture.path('first'))
  await first.backup(fixture.path('1'))
  await restoreAndResume(fixture.path('1'), '--nats', url, '--shards', '1')
  await (await member('perdure', 1)).backup(fixture.path('2'))
  await restoreAndResume(fixture.path('2'), fixture.path('third'))
  const third = await fixture.start('third')
  await report('release', address, '--path', fixture.path('third'))
  const got = await read(third, 201)
  assert.deepEqual([got.slow?.map(([n]) => n), got.a], [numbers(200), undefined])

  const erased = await third.consumerGroup('readers', newsroom)
  await report('erase', address, '--path', fixture.path('third'))
  const next = await third.consumerGroup('readers', newsroom, { from: 'start', events: ['story'] })
  assert.match((await erased.consume(() => {}).closed)?.message ?? '', /was removed/)
  const keys = new Set<string>()
  next.consume(({ key }) => keys.add(key), steady)
  await handled(next, 201)
  assert.deepEqual([...keys].sort(), ['a', 'slow'])
})
