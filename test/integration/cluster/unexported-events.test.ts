/** Types with `exportEvents: false`: their events are read from the journals, and readers of the stream get an error. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type Client, connect, defineMachine, defineWorkflow, type Runtime } from '#runtime/index.ts'
import { BackupFixture, report } from '#test/support/bank.ts'
import { Link } from '#test/support/faults/link.ts'
import { connectionTo, managerOf, serverFor } from '#test/support/nats/nats-fixture.ts'
import { type News, newsroom, publish } from '#test/support/newsroom.ts'
import { OperatedCluster } from '#test/support/operated-cluster.ts'
import { restoreAndResume } from '#test/support/restores.ts'
import { NEVER_MS, TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const OLDER_SYNC = { type: 'SYNC', consumer: 'old', generation: 1, concurrency: 1, leaseMs: 1, results: [] }
const LACKS = /lacks events of 'newsroom', which has or had 'exportEvents: false'/
const numberOf = (event: News) => (event.type === 'story' ? event.n : -1)
const has = (list: readonly unknown[], count: number) => until(() => list.length >= count || undefined)

const part = defineWorkflow({
  type: 'part',
  types: { emitted: {} as News },
  *run({ emit, sleep }) {
    yield* sleep(1)
    emit({ type: 'story', n: 1 })
  },
})
const whole = defineWorkflow({
  type: 'whole',
  version: '1',
  exportEvents: false,
  actors: { part },
  *run({ part }) {
    yield* part(undefined)
  },
})

async function open(t: TestContext) {
  const fixture = await BackupFixture.open(t, [])
  const { url } = await serverFor(t)
  const nc = await connectionTo(t, url)
  const deploy = async (exportEvents: boolean, name = 'perdure', limits = {}, options = {}) => {
    await fixture.stopAll()
    const type = defineMachine({
      machine: newsroom.machine,
      version: '1',
      create: () => undefined,
      exportEvents,
      ...options,
    })
    return fixture.start(name, { actors: [type, whole], limits, cluster: { servers: url, name, shards: 2 } })
  }
  return { fixture, url, nc, deploy }
}

/** Returns the numbers of the stories by actor, once the group has handled that many. */
async function consumed(client: Client, name: string, count: number): Promise<Record<string, number[]>> {
  const group = await client.consumerGroup(name, newsroom)
  const got: Record<string, number[]> = {}
  await using _ = group.consume(({ key, event }) => (got[key] = [...(got[key] ?? []), numberOf(event)]), {
    leaseMs: TIMEOUT_MS,
  })
  await until(async () => (await group.status()).handled >= count || undefined)
  return got
}

async function sendAsOlder(runtime: Runtime, group: string, event: object): Promise<string> {
  const init = {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(event),
  }
  return (
    await runtime.fetch(new Request(`http://localhost/actors/perdure:group/${group}/send`, init))
  ).text()
}

/** The response of `GET /events/newsroom`, up to its end or the pattern. */
async function streamed(runtime: Runtime, query: string, upTo?: RegExp): Promise<string> {
  const { body } = await runtime.fetch(new Request(`http://localhost/events/newsroom${query}`))
  let all = ''
  for await (const text of body?.pipeThrough(new TextDecoderStream()) ?? []) {
    all += text
    if (upTo?.test(all)) break
  }
  return all
}

test('groups, on and events get every event once while deploys turn the export off and on', async t => {
  const { url, deploy } = await open(t)
  await deploy(true)
  await using client = await connect({ actors: [newsroom], servers: url, limits: testLimits })
  await publish(client, 'a', 0)
  await client.consumerGroup('readers', newsroom, { from: 'now' })
  const actor = client.actor(newsroom, 'a')
  const heard: number[] = []
  actor.on('story', ({ n }) => heard.push(n))
  const read: string[] = []
  const reading = (async () => {
    for await (const { id, event } of actor.events({ after: '0' }))
      if (read.push(`${id.split(/[.@]/)[1]}:${numberOf(event)}`) === 6) break
  })()
  await publish(client, 'a', 1, 2)
  await has(heard, 2)
  await publish(await deploy(false), 'a', 3, 4)
  await has(heard, 4)
  const member = await deploy(true)
  await publish(client, 'a', 5)
  await Promise.all([reading, has(heard, 5)])
  assert.deepEqual(await consumed(client, 'readers', 5), { a: [1, 2, 3, 4, 5] })
  assert.deepEqual(heard, [1, 2, 3, 4, 5])
  assert.deepEqual(read, ['1:0', '1:1', '2:2', '1:3', '2:4', '1:5'])

  const failed = await streamed(member, '?after=0.0')
  assert.match(failed, LACKS)
  assert.deepEqual(failed.match(/(?<="n":)\d/g), ['0', '1', '2'])
  const skipped = await streamed(member, '?after=0.0&unexported=skip', /"n":5/)
  assert.deepEqual(skipped.match(/(?<="n":)\d/g), ['0', '1', '2', '5'])
  assert.match(await streamed(member, '', /"offset"/), /"offset"/)
})

async function linkedClient(t: TestContext, url: string) {
  const link = await Link.to(Number(new URL(url).port))
  const limits = { ...testLimits, changesWaitMs: NEVER_MS }
  const logged: string[] = []
  const log = (fields: object, message: string) => void logged.push(`${message} ${JSON.stringify(fields)}`)
  const client = await connect({
    actors: [newsroom],
    servers: link.url,
    limits,
    logger: { warn: log, error: log },
  })
  t.after(() => client.close().finally(() => link.close()))
  return { link, client, logged }
}

test('events has no gap when the export was off only while its client was disconnected', async t => {
  const { url, deploy } = await open(t)
  await deploy(true)
  const { link, client } = await linkedClient(t, url)
  const events = client.actor(newsroom, 'a').events({ after: '0' })[Symbol.asyncIterator]()
  const next = async () => numberOf((await events.next()).value.event)
  await publish(client, 'a', 1)
  assert.equal(await next(), 1)
  await link.refuse()
  await publish(await deploy(false), 'a', 2)
  await publish(await deploy(true), 'a', 3)
  await link.heal()
  assert.equal(await next(), 2)
  assert.equal(await next(), 3)
})

test('a connected listener gets the events of actors that are removed before it could ask for more', async t => {
  const { url, deploy } = await open(t)
  const member = await deploy(false, 'perdure', { changesWaitMs: NEVER_MS, readAheadEntriesMax: 2 })
  const { link, client } = await linkedClient(t, url)
  const heard: number[] = []
  client.actor(newsroom, 'a').on('story', ({ n }) => heard.push(n))
  await publish(client, 'a', 0)
  await has(heard, 1)
  await link.slow(500)
  const numbers = Array.from({ length: 1_802 }, (_, n) => n)
  for (let entry = 0; entry < 6; entry++) {
    await publish(member, 'a', ...numbers.slice(1 + 300 * entry, 301 + 300 * entry))
    if (entry % 3 === 2) await member.actor(newsroom, 'a').erase()
  }
  await publish(member, 'a', 1_801)
  await until(() => heard.includes(1_801) || undefined)
  assert.deepEqual(heard, numbers)
})

test('a listener gets all events of an actor that replaced another between two feeds', async t => {
  const { url, deploy } = await open(t)
  const member = await deploy(false, 'perdure', { changesWaitMs: 5 })
  const { link, client } = await linkedClient(t, url)
  const heard: number[] = []
  client.actor(newsroom, 'a').on('story', ({ n }) => heard.push(n))
  await publish(client, 'a', 0)
  await has(heard, 1)
  await link.slow(500)
  await member.actor(newsroom, 'a').erase()
  for (const n of [1, 2, 3]) await publish(member, 'a', n)
  await until(() => heard.includes(3) || undefined)
  assert.deepEqual(heard, [0, 1, 2, 3])
})

test('so does one that has read the stream until then', async t => {
  const { url, deploy } = await open(t)
  await deploy(true)
  const { link, client } = await linkedClient(t, url)
  const heard: number[] = []
  client.actor(newsroom, 'a').on('story', ({ n }) => heard.push(n))
  await publish(client, 'a', 0)
  await has(heard, 1)
  await link.slow(500)
  const member = await deploy(false)
  await member.actor(newsroom, 'a').erase()
  for (const n of [1, 2, 3]) await publish(member, 'a', n)
  await until(() => heard.includes(3) || undefined)
  assert.deepEqual(heard, [0, 1, 2, 3])
})

for (const [fault, cause] of [
  ['cut', (link: Link) => link.refuse()],
  ['slow', (link: Link) => link.slow(500)],
] as const)
  test(`a listener warns and goes on if it misses events that are pruned while its link is ${fault}`, async t => {
    const { url, deploy } = await open(t)
    const limits = { changesWaitMs: 5, retentionSweepMs: 10 }
    const member = await deploy(false, 'perdure', limits, { keep: { entries: 2 } })
    const { link, client, logged } = await linkedClient(t, url)
    const heard: number[] = []
    client.actor(newsroom, 'a').on('story', ({ n }) => heard.push(n))
    await publish(client, 'a', 0)
    await has(heard, 1)
    await cause(link)
    for (let n = 1; n < 20; n++) await publish(member, 'a', n)
    await until(() =>
      member
        .actor(newsroom, 'a')
        .getSnapshot({ atSeq: 10 })
        .then(
          () => undefined,
          () => true,
        ),
    )
    await link.heal()
    await until(() => heard.length === 20 || logged.find(line => line.includes('may have missed events')))
    await publish(member, 'a', 20)
    await until(() => heard.includes(20) || undefined)
  })

test('only notices reach the subjects', async t => {
  const { nc, deploy } = await open(t)
  const member = await deploy(false)
  assert.match(await streamed(member, ''), LACKS)

  await publish(member, 'a', 0)
  const heard: number[] = []
  member.actor(newsroom, 'a').on('story', ({ n }) => heard.push(n))
  await publish(member, 'a', 1, 2)
  await has(heard, 2)
  await member.actor(whole, 'w').start(undefined, { until: 'done' })
  const { state } = await (await managerOf(nc)).streams.info('PERDURE_JOURNAL', {
    subjects_filter: 'perdure.j.*.*.event.>',
  })
  assert.deepEqual(
    Object.entries(state.subjects ?? {})
      .map(([subject, count]) => [...subject.split('.').slice(5, 7), count].join(' '))
      .sort(),
    ['newsroom % 1', 'whole % 1'],
  )
  await member.actor(newsroom, 'a').erase()
  await publish(member, 'a', 3)
  await has(heard, 3)
  assert.deepEqual(heard, [1, 2, 3], 'a listener goes on with the next actor at its address')
})

test('a group that reads the stream drains it, and gets the rest from the journals', async t => {
  const { fixture, url, deploy } = await open(t)
  const everywhere = async (member: Runtime, n: number) => {
    for (const key of ['a', 'b']) await publish(member, key, n)
    return member
  }
  const first = await everywhere(await deploy(true), 0)
  await first.consumerGroup('newer', newsroom, { from: 'now' })
  const offset = /"offset":"(.+?)"/.exec(await streamed(first, '', /"offset":".+?"/))?.[1]
  await everywhere(first, 1)
  await everywhere(await deploy(false), 2)
  const member = await everywhere(await deploy(true), 3)
  // By time alone, its cut would come after the events that the stream lacks.
  await sendAsOlder(member, 'older', { type: 'CREATE', source: { type: 'newsroom' }, offset })
  await sendAsOlder(member, 'older', OLDER_SYNC)
  await sendAsOlder(member, 'oldest', { type: 'CREATE', source: { type: 'newsroom' }, offset: '0.0' })
  await report('backup', fixture.path('backup'), '--nats', url)
  assert.deepEqual(await consumed(member, 'older', 6), { a: [1, 2, 3], b: [1, 2, 3] })
  assert.deepEqual(await consumed(member, 'oldest', 8), { a: [0, 1, 2, 3], b: [0, 1, 2, 3] })

  await restoreAndResume(fixture.path('backup'), '--nats', url, '--cluster-name', 'second')
  const second = await deploy(false, 'second')
  assert.deepEqual(await consumed(second, 'newer', 6), { a: [1, 2, 3], b: [1, 2, 3] })
  assert.match(await streamed(second, '?after=0.0', /"n":3/), LACKS)
  assert.deepEqual(await consumed(second, 'older', 4), { a: [1, 3], b: [1, 3] })
  assert.ok((await (await second.consumerGroup('older', newsroom)).status()).missed)
  const oldest = await second.consumerGroup('oldest', newsroom)
  await until(async () => (await oldest.status()).missed)
})

test('the option must be true or false', () => {
  assert.throws(
    () => defineMachine({ machine: newsroom.machine, exportEvents: 'no' as never }),
    /exportEvents.*expected true or false/,
  )
})

test("a reader that waits on the subjects of one actor is in its owner's log", async t => {
  const cluster = await OperatedCluster.open(t, [whole, newsroom])
  await cluster.member('a', {}, { streamsCheckMs: 30 })
  const { client } = await cluster.access()
  const reading = new AbortController()
  for (const address of ['newsroom/a', 'whole/a'])
    await client.events(address, () => {}, reading.signal, true)
  const logged = await until(() => /clients wait on NATS subjects.*/.exec(cluster.log)?.[0])
  reading.abort()
  assert.match(logged, /"types":\["whole"\],"readers":1/)
})
