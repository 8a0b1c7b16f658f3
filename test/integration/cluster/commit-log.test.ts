/** Writing to the commit log of a cluster, on a real server. */

import assert from 'node:assert/strict'
import { createHash, hash } from 'node:crypto'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import {
  CommitTooLargeError,
  FencedError,
  LogMismatchError,
  SetupError,
  UnavailableError,
} from '#actors/errors/errors.ts'
import type { Command } from '#actors/model/command.ts'
import { shardOf } from '#cluster/connection/names.ts'
import { ClusterCommitLog, type ShardLog } from '#cluster/log/commit-log.ts'
import { COMPRESSED_MARKER, compressed } from '#journal/segment/compression.ts'
import { type NatsServer, startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { commitsOf, type LogMember, memberFor } from '#test/support/cluster-log.ts'
import { Link } from '#test/support/faults/link.ts'
import { CommitMaker } from '#test/support/journal-commits.ts'
import { commitBatch, openBatch } from '#test/support/nats/atomic-batch.ts'
import { connectionTo, serverFor } from '#test/support/nats/nats-fixture.ts'
import { filesWith } from '#test/support/stored-text.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

let server: NatsServer
before(async () => {
  server = await startNatsServer()
})
after(() => server.stop())

async function claimed(member: LogMember, shard: number, epoch = 1): Promise<ShardLog> {
  const log = await member.log.claim(shard, epoch, await member.log.last(shard))
  assert.ok(log, `shard ${shard} is claimed`)
  return log
}

function hello(commandId: string, target: string): Command {
  return { kind: 'message', commandId, target, event: { type: 'HELLO' } }
}

interface Stored {
  readonly seq: number
  readonly subject: string
  readonly headers: Record<string, string>
  readonly body: Buffer
}

/** Everything in the log's stream. */
async function stored({ jsm, layout }: LogMember): Promise<Stored[]> {
  const { state } = await jsm.streams.info(layout.names.journalStream)
  const found: Stored[] = []
  for (let seq = Math.max(1, state.first_seq); seq <= state.last_seq; seq++) {
    const message = await jsm.streams.getMessage(layout.names.journalStream, { seq })
    if (message === null) continue
    const headers = Object.fromEntries(message.header.keys().map(key => [key, message.header.get(key)]))
    found.push({ seq, subject: message.subject, headers, body: Buffer.from(message.data) })
  }
  return found
}

test('commits of a shard follow its claim in order, and last() returns the newest', async t => {
  const member = await memberFor(t, server.url, 'm1', { name: 'follow' })
  assert.equal(await member.log.last(3), undefined)
  const log = await claimed(member, 3, 7)
  assert.equal((await member.log.last(3))?.hash, log.claimed.hash)
  const next = commitsOf('order/o-1')
  const first = await log.append(next())
  const second = await log.append(next())
  assert.deepEqual([log.claimed.sequence, first.sequence, second.sequence], [1, 2, 3])
  assert.notEqual(first.hash, second.hash)
  const last = await member.log.last(3)
  assert.deepEqual(last, { ...second, epoch: 7, member: 'm1', chunks: 1, commitId: last?.commitId })
  const subjects = (await stored(member)).map(({ subject }) => subject)
  assert.deepEqual(
    subjects,
    Array.from({ length: 3 }, () => 'follow.j.1.3.commit'),
  )
})

test('concurrent appends of a few shards are sent separately, not in a batch', async t => {
  const member = await memberFor(t, server.url, 'm1', { name: 'beside', shape: { shards: 16 } })
  const logs = await Promise.all(Array.from({ length: 16 }, (_, shard) => claimed(member, shard)))
  await Promise.all(logs.map((log, shard) => log.append(commitsOf(`order/o-${shard}`, 3_000)())))
  const messages = await stored(member)
  assert.equal(messages.length, 32)
  assert.ok(messages.every(({ headers }) => headers['Nats-Batch-Id'] === undefined))
})

test('concurrent appends of many shards are sent in one batch', async t => {
  const member = await memberFor(t, server.url, 'm1', { name: 'gather', shape: { shards: 64 } })
  const shards = Array.from({ length: 64 }, (_, shard) => shard)
  const logs = await Promise.all(shards.map(shard => claimed(member, shard)))
  await Promise.all(logs.map((log, shard) => log.append(commitsOf(`order/o-${shard}`, 3_000)())))
  const messages = await stored(member)
  assert.equal(messages.length, 128)
  assert.equal(new Set(messages.slice(64).map(({ headers }) => headers['Nats-Batch-Id'])).size, 1)
})

test('each commit in a batch gets its own position, although messages lie between the commits', async t => {
  const member = await memberFor(t, server.url, 'm1', { name: 'between' })
  const shards = [0, 1, 2]
  const logs = await Promise.all(shards.map(shard => claimed(member, shard)))
  const commit = { ...commitsOf('order/o-1')(), sent: [hello('s-1', 'order/a')] }
  const positions = await Promise.all(logs.map(log => log.append(commit)))
  const inLog = await Promise.all(shards.map(shard => member.log.last(shard)))
  assert.deepEqual(
    positions.map(({ sequence }) => sequence),
    inLog.map(last => last?.sequence),
  )
})

test('a commit is written with its messages and events, and events reach their stream', async t => {
  const member = await memberFor(t, server.url, 'm1', { name: 'ride' })
  const log = await claimed(member, 0)
  const targets = ['order/a', 'order/b', 'order/c', 'order/a']
  const sent = targets.map((target, index) => hello(`s-${index}`, target))
  const published = {
    address: 'order/o-1/pay',
    seq: 4,
    position: 9,
    at: 1_000,
    event: { type: 'paid', sum: 5 },
  }
  const base = commitsOf('order/o-1')()
  await log.append({ ...base, sent, published: [published] })
  const messages = await stored(member)
  const byTarget = new Map<string, number>()
  for (const target of targets) {
    const subject = `ride.j.1.0.send.${shardOf(target, 8)}`
    byTarget.set(subject, (byTarget.get(subject) ?? 0) + 1)
  }
  assert.deepEqual(
    messages.map(({ subject }) => subject),
    ['ride.j.1.0.commit', 'ride.j.1.0.commit', ...byTarget.keys(), 'ride.j.1.0.event.order.o-1.paid'],
  )
  const { jsm, layout } = member
  const last_by_subj = 'ride.event.order.o-1.paid'
  const event = await until(
    async () => (await jsm.streams.getMessage(layout.names.eventsStream, { last_by_subj })) ?? undefined,
  )
  assert.deepEqual(event.json(), { type: 'paid', sum: 5 })
  assert.deepEqual(
    ['Perdure-Address', 'Perdure-Seq', 'Perdure-At', 'Perdure-Position'].map(name => event.header.get(name)),
    ['order/o-1/pay', '4', '1000', '9'],
  )
})

for (const company of ['alone', 'in one batch'])
  test(`a former owner is fenced, and another shard's commit, ${company}, succeeds`, async t => {
    const name = company.replaceAll(' ', '-')
    const one = await memberFor(t, server.url, 'm1', { name })
    const two = await memberFor(t, server.url, 'm2', { name })
    const [lost, kept] = [await claimed(one, 1, 1), await claimed(one, 2, 1)]
    const base = commitsOf('order/o-1')
    await lost.append(base())
    const taken = await two.log.claim(1, 2, await two.log.last(1))
    assert.ok(taken)
    const before = (await stored(one)).length
    const sent = company === 'alone' ? [] : [hello('s-1', 'order/a')]
    const [refused, fine] = await Promise.allSettled([
      lost.append({ ...base(), sent }),
      kept.append({ ...commitsOf('order/o-2')(), sent }),
    ])
    assert.equal(fine.status, 'fulfilled')
    assert.ok(refused.status === 'rejected' && refused.reason instanceof FencedError)
    assert.match(refused.reason.message, /shard 1: member 'm2' took it over in epoch 2, after epoch 1/)
    const written = (await stored(one)).slice(before)
    assert.deepEqual(
      written.map(({ subject }) => subject.split('.')[3]),
      [...sent, 'commit'].map(() => '2'),
      'nothing of the lost one was written',
    )
    await assert.rejects(lost.append(base()), FencedError)
    await taken.append(base())
  })

test('of many concurrent claims exactly one is granted', async t => {
  const members = await Promise.all(
    ['m1', 'm2', 'm3', 'm4'].map(id => memberFor(t, server.url, id, { name: 'claims' })),
  )
  for (let epoch = 1; epoch <= 5; epoch++) {
    const after = await members[0]!.log.last(5)
    const logs = await Promise.all(members.map(member => member.log.claim(5, epoch, after)))
    assert.equal(logs.filter(log => log !== undefined).length, 1)
  }
})

test('a claim fails if the shard has newer commits or a higher epoch', async t => {
  const one = await memberFor(t, server.url, 'm1', { name: 'stale' })
  const log = await claimed(one, 1, 4)
  await log.append(commitsOf('order/o-1')())
  const two = await memberFor(t, server.url, 'm2', { name: 'stale' })
  assert.equal(await two.log.claim(1, 5, log.claimed), undefined)
  assert.equal(await two.log.claim(1, 5, undefined), undefined)
  assert.equal(await two.log.claim(1, 3, await two.log.last(1)), undefined)
  assert.ok(await two.log.claim(1, 5, await two.log.last(1)))
})

test('a commit larger than a message is chunked, and the next follows its last chunk', async t => {
  const member = await memberFor(t, server.url, 'm1', { name: 'chunks' })
  const log = await claimed(member, 1)
  const next = commitsOf('order/o-1', 2_500_000)
  const first = await log.append(next())
  const second = await log.append(next())
  assert.deepEqual([first.sequence, second.sequence], [2, 5])
  assert.deepEqual(
    (await stored(member)).map(({ headers }) => headers['Perdure-Chunk']),
    ['1/1', '1/3', '2/3', '3/3', '1/3', '2/3', '3/3'],
  )
  const last = await member.log.last(1)
  assert.deepEqual(last, { ...second, epoch: 1, member: 'm1', chunks: 3, commitId: last?.commitId })
})

test('a commit too large for a batch is refused, and the shard can still append', async t => {
  const member = await memberFor(t, server.url, 'm1', {
    name: 'large',
    limits: { clusterCommitBytesMax: 100_000 },
  })
  const log = await claimed(member, 1)
  await assert.rejects(log.append(commitsOf('order/o-1', 200_000)()), (error: unknown) => {
    assert.ok(error instanceof CommitTooLargeError)
    assert.match(error.message, /shard 1: a commit has 200\d{3} bytes, at most 100000/)
    return true
  })
  assert.equal((await log.append(commitsOf('order/o-1')())).sequence, 2)
})

/** A commit whose events take four batches of 10 messages. */
function commitWithEvents() {
  const numbers = Array.from({ length: 30 }, (_, index) => index)
  const published = numbers.map(index => ({
    address: 'order/o-1',
    seq: 1,
    position: 1,
    at: 1,
    event: { type: 'counted', index },
  }))
  return { numbers, commit: { ...commitsOf('order/o-1')(), published } }
}

async function publishedNumbers(member: LogMember) {
  const events = (await stored(member)).filter(({ subject }) => subject.includes('.event.'))
  return events.map(({ body }) => JSON.parse(body.toString()).index)
}

test('events that do not fit the batch of their commit follow it in order', async t => {
  const limits = { atomicPublishMessagesMax: 10 }
  const member = await memberFor(t, server.url, 'm1', { name: 'many-events', limits })
  const { numbers, commit } = commitWithEvents()
  const log = await claimed(member, 1)
  assert.equal((await log.append(commit)).sequence, 2)
  assert.deepEqual(await publishedNumbers(member), numbers)
  await log.append(commitsOf('order/o-1')())
  await claimed(member, 1, 2)
  assert.deepEqual(await publishedNumbers(member), numbers)
})

for (const batches of [1, 2, 3])
  test(`the next owner publishes the events that are left after ${batches} of 4 batches`, async t => {
    const options = { name: `left-${batches}`, limits: { atomicPublishMessagesMax: 10 } }
    const first = await memberFor(t, server.url, 'm1', options)
    const next = await memberFor(t, server.url, 'm2', options)
    let written = 0
    // Releases the shard once the outcome of that batch is known, before the next one is sent.
    const appended = () =>
      void (written++ === batches && queueMicrotask(() => queueMicrotask(() => log.release())))
    const log = await claimed(
      { ...first, log: new ClusterCommitLog({ ...first, observer: { appended } }) },
      1,
    )
    const { numbers, commit } = commitWithEvents()
    assert.equal((await log.append(commit)).sequence, 2)
    assert.deepEqual(await publishedNumbers(next), numbers.slice(0, 9 * batches))
    await claimed(next, 1, 2)
    assert.deepEqual(await publishedNumbers(next), numbers)
  })

test('appends that are retried before their acknowledgement arrives are written once', async t => {
  const member = await memberFor(t, server.url, 'm1', {
    name: 'hasty',
    limits: { clusterAckMs: 1, clusterRetryMs: 0 },
  })
  const log = await claimed(member, 1)
  const next = commitsOf('order/o-1', 3_000_000)
  const at = [await log.append(next()), await log.append(next()), await log.append(next())]
  assert.deepEqual(
    at.map(({ sequence }) => sequence),
    [2, 5, 8],
  )
  assert.equal((await stored(member)).length, 10)
})

test("a commit that the stream rejects does not fail another shard's commit", async t => {
  const member = await memberFor(t, server.url, 'm1', { name: 'apart' })
  const { jsm, layout } = member
  const [one, two] = [await claimed(member, 1), await claimed(member, 2)]
  await jsm.streams.update(layout.names.journalStream, { allow_atomic: false })
  const results = await Promise.allSettled([
    one.append(commitsOf('order/o-1', 2_000_000)()),
    two.append(commitsOf('order/o-2')()),
  ])
  assert.equal(results[1].status, 'fulfilled')
  assert.ok(results[0].status === 'rejected' && results[0].reason instanceof SetupError)
  assert.match(results[0].reason.message, /APART_JOURNAL rejected a commit of shard 1: .*10174/)
})

test('an append whose acknowledgement was lost is resolved by reading the log', async t => {
  const link = await Link.to(server.port)
  t.after(() => link.close())
  const member = await memberFor(t, link.url, 'm1', { name: 'lostack' })
  const other = await memberFor(t, server.url, 'm2', { name: 'lostack' })
  const log = await claimed(member, 1)
  await link.slow(300)
  const append = log.append(commitsOf('order/o-1')())
  const written = await until(async () => {
    const last = await other.log.last(1)
    return last?.sequence === 2 ? last : undefined
  })
  await link.slow(0)
  await link.cut()
  const at = await append
  assert.equal(at.hash, written.hash)
  assert.equal(at.sequence, 2)
  assert.equal((await stored(other)).length, 2, 'it was not written twice')
  assert.equal((await log.append(commitsOf('order/o-2')())).sequence, 3)
})

test('a lost acknowledgement is also resolved after another member took the shard over', async t => {
  const link = await Link.to(server.port)
  t.after(() => link.close())
  const member = await memberFor(t, link.url, 'm1', { name: 'lostboth' })
  const other = await memberFor(t, server.url, 'm2', { name: 'lostboth' })
  const log = await claimed(member, 1)
  await link.slow(200)
  const append = log.append(commitsOf('order/o-1')())
  const written = await until(async () => {
    const last = await other.log.last(1)
    return last?.sequence === 2 ? last : undefined
  })
  assert.ok(await other.log.claim(1, 2, written))
  await link.slow(0)
  await link.cut()
  assert.equal((await append).sequence, 2)
  await assert.rejects(log.append(commitsOf('order/o-2')()), FencedError)
})

test('appends survive kills of the server: each is in the log once, in order', async t => {
  const own = await serverFor(t, { syncAlways: true })
  const member = await memberFor(t, own.url, 'm1')
  const shards = [0, 1, 2, 3]
  const logs = await Promise.all(shards.map(shard => claimed(member, shard)))
  let isDone = false
  const load = Promise.all(
    logs.map(async (log, shard) => {
      const next = commitsOf(`order/o-${shard}`, 2_000)
      const at: string[] = []
      while (!isDone) at.push((await log.append(next())).hash)
      return at
    }),
  )
  for (let kills = 0; kills < 3; kills++) {
    const before = await until(() => member.log.last(0))
    await until(async () => (await member.log.last(0))!.sequence > before.sequence + 50 || undefined)
    await own.kill()
    await own.restart()
  }
  isDone = true
  const hashes = await load
  const messages = await stored(member)
  for (const shard of shards) {
    const commits = messages.filter(({ subject }) => subject === `perdure.j.1.${shard}.commit`)
    assert.equal(commits.length, hashes[shard]!.length + 1, `shard ${shard}: a claim and each commit, once`)
    const firsts = commits.slice(1).map(({ headers }) => Number(headers['Perdure-First']))
    assert.deepEqual(
      firsts,
      firsts.map((_, index) => index + 1),
    )
  }
})

test('releasing a shard rejects its pending and later appends', async t => {
  const own = await serverFor(t)
  const member = await memberFor(t, own.url, 'm1')
  const log = await claimed(member, 1)
  await own.kill()
  const append = log.append(commitsOf('order/o-1')())
  log.release()
  await assert.rejects(append, UnavailableError)
  await assert.rejects(log.append(commitsOf('order/o-1')()), UnavailableError)
})

test('a deleted or recreated log is detected as a mismatch', async t => {
  const member = await memberFor(t, server.url, 'm1', { name: 'gone', limits: { clusterLagMsMax: 100 } })
  const { jsm, layout } = member
  const [one, two] = [await claimed(member, 1), await claimed(member, 2)]
  const at = await one.append(commitsOf('order/o-1')())
  await jsm.streams.delete(layout.names.journalStream)
  await assert.rejects(one.append(commitsOf('order/o-1')()), isMismatch('another stream'))
  await jsm.streams.add({
    name: layout.names.journalStream,
    subjects: ['gone.j.>'],
    allow_atomic: true,
  })
  await assert.rejects(two.append(commitsOf('order/o-2')()), isMismatch('another stream'))
  await assert.rejects(member.log.claim(1, 2, at), isMismatch('another stream'))
})

function isMismatch(kind: string): (error: unknown) => boolean {
  return error => error instanceof LogMismatchError && error.kind === kind
}

test('the next owner leaves out the events that the owner before it did not export', async t => {
  const options = { name: 'left-omitted', limits: { atomicPublishMessagesMax: 10 } }
  const member = await memberFor(t, server.url, 'm1', options)
  let written = 0
  const appended = () => void (written++ === 1 && queueMicrotask(() => queueMicrotask(() => log.release())))
  const deps = { ...member, observer: { appended }, isExported: (type: string) => type !== 'a b' }
  const log = await claimed({ ...member, log: new ClusterCommitLog(deps) }, 1)
  const { numbers, commit } = commitWithEvents()
  await log.append({
    ...commit,
    published: commit.published.flatMap(one => [one, { ...one, address: 'a%20b/1' }]),
  })
  const count = async (type: string) =>
    (await stored(member)).filter(({ subject }) => subject.includes(`.event.${type}.`)).length
  assert.equal(await count('order'), 8)
  await claimed(member, 1, 2)
  assert.deepEqual([await count('order'), await count('a%20b')], [numbers.length, 1])
})

test('a notice names the first omitted event, outlasts a refused commit, and is repeated after ten minutes', async t => {
  const limits = { clusterCommitBytesMax: 100_000 }
  const member = await memberFor(t, server.url, 'm1', { name: 'notices', limits })
  const log = await claimed(
    { ...member, log: new ClusterCommitLog({ ...member, isExported: () => false }) },
    1,
  )
  const withEventsAt = (positions: number[], characters?: number) => ({
    ...commitsOf('order/o-1', characters)(),
    published: positions.map(position => ({
      address: 'order/o-1',
      seq: position,
      position,
      at: 1,
      event: { type: 'paid' },
    })),
  })
  await assert.rejects(log.append(withEventsAt([1], 200_000)), CommitTooLargeError)
  await log.append(withEventsAt([2, 3]))
  await log.append(withEventsAt([4]))
  // Notices expire like events. Without a new one, a later reader of the stream would not learn what it misses.
  const elapsed = member.clock.elapsed.bind(member.clock)
  t.mock.method(member.clock, 'elapsed', () => elapsed() + 10 * 60_000)
  await log.append(withEventsAt([5]))
  const notices = (await stored(member)).filter(({ subject }) => subject.includes('.event.'))
  assert.deepEqual(
    notices.map(({ headers }) => headers['Perdure-Position']),
    ['2', '5'],
  )
})

test('a large commit is compressed, and a search of the files still finds its text', async t => {
  const member = await memberFor(t, server.url, 'm1', { name: 'compressed' })
  const log = await claimed(member, 1)
  const text = `${Array.from({ length: 1_000 }, (_, n) => hash('sha256', `${n}`)).join('')} a secret`
  const commit = new CommitMaker().make([{ address: 'order/o-1', event: { type: 'NOTE', text } }])
  await log.append(commit)
  const { body } = (await stored(member)).at(-1)!
  assert.deepEqual([body.indexOf(COMPRESSED_MARKER), body.includes(text)], [0, false])
  assert.deepEqual(member.form.unpack(body).entries, commit.entries)
  await until(
    () => filesWith(join(server.storeDir, 'jetstream/$G/streams/COMPRESSED_JOURNAL'), 'a secret')[0],
  )
  assert.throws(() => member.form.unpack(compressed(Buffer.alloc(33 * 2 ** 20))), /has more than \d+ bytes/)
})

test('while 50 atomic publishes are open, commits of one message are written, and the others when one has ended', async t => {
  const member = await memberFor(t, server.url, 'm1', {
    name: 'crowded',
    limits: { clusterAckMs: TIMEOUT_MS },
  })
  // With replicas, commits of one message are gathered too.
  member.layout.durability.replicas = 3
  const outcomes: string[] = []
  const log = new ClusterCommitLog({
    ...member,
    observer: { appended: ({ outcome }) => outcomes.push(outcome) },
  })
  const [plain, sending] = [await claimed({ ...member, log }, 0), await claimed({ ...member, log }, 1)]
  const nc = await connectionTo(t, server.url)
  const other = { subject: 'crowded.j.other' }
  await Promise.all(Array.from({ length: 50 }, (_, n) => openBatch(nc, `open-${n}`, other)))
  const waiting = sending.append({ ...commitsOf('order/b')(), sent: [hello('s', 'order/c')] })
  assert.equal((await plain.append(commitsOf('order/a')())).sequence, 3)
  await commitBatch(nc, [other], { id: 'open-0', from: 2 })
  assert.equal((await waiting).sequence, 6)
  assert.deepEqual(new Set(outcomes), new Set(['stored', 'busy']))
})

test('26 members on slow links stay within the 50 atomic publishes that NATS keeps open', async t => {
  const { url } = await serverFor(t, { jetstream: 'limits { batch { timeout: "10m" } }' })
  const member = await memberFor(t, url, 'm', { shape: { shards: 52 }, limits: { clusterAckMs: TIMEOUT_MS } })
  const outcomes = new Set<string>()
  const members = await Promise.all(
    Array.from({ length: 26 }, (_, n) => {
      const log = new ClusterCommitLog({
        ...member,
        member: `m${n}`,
        members: () => 26,
        observer: { appended: ({ outcome }) => outcomes.add(outcome) },
      })
      return Promise.all([claimed({ ...member, log }, n), claimed({ ...member, log }, 26 + n)])
    }),
  )
  const { nc } = member.connection
  const publish = nc.publish.bind(nc)
  // The last message of each publish is delayed until all members have sent what they may.
  const delayed: Parameters<typeof publish>[] = []
  const slow = t.mock.method(nc, 'publish', (...message: Parameters<typeof publish>) =>
    message[2]?.reply === undefined ? publish(...message) : void delayed.push(message),
  )
  const appends: Promise<unknown>[] = []
  for (const turn of [0, 1] as const) {
    for (const shards of members)
      appends.push(shards[turn].append({ ...commitsOf('order/a')(), sent: [hello('s', 'order/b')] }))
    await new Promise<void>(resolve => member.clock.soon(resolve))
    await nc.flush()
  }
  slow.mock.restore()
  for (const message of delayed) publish(...message)
  await Promise.all(appends)
  assert.deepEqual([...outcomes], ['stored'])
})

test('a commit is one message, and is compressed unless it has only a few small entries', async t => {
  const member = await memberFor(t, server.url, 'm1', { name: 'plain' })
  const log = await claimed(member, 1)
  const maker = new CommitMaker()
  const cases = [
    { entries: 12, chars: 100, isCompressed: false },
    { entries: 200, chars: 100, isCompressed: true },
    { entries: 2, chars: 2_000, isCompressed: true },
  ]
  for (const { entries, chars, isCompressed } of cases) {
    const event = { type: 'NOTE', text: 'x'.repeat(chars) }
    const commit = maker.make(Array.from({ length: entries }, (_, n) => ({ address: `order/o-${n}`, event })))
    await log.append(commit)
    const { body } = (await stored(member)).at(-1)!
    assert.equal(body.indexOf(COMPRESSED_MARKER) === 0, isCompressed, `${entries} entries`)
    assert.deepEqual(member.form.unpack(body).entries, commit.entries)
  }
  assert.equal((await stored(member)).length, 1 + cases.length)
})

test('the position of a commit of any size has the hash that released members compute', async t => {
  const member = await memberFor(t, server.url, 'm1', { name: 'hashes' })
  const log = await claimed(member, 1)
  const maker = new CommitMaker()
  for (const chars of [5_000, 0, 100_000]) {
    const event = { type: 'NOTE', text: 'x'.repeat(chars) }
    const position = await log.append(maker.make([{ address: 'order/o-1', event }]))
    const { subject, body } = (await stored(member)).at(-1)!
    const { commitId } = (await member.log.last(1))!
    const expected = createHash('sha256').update(subject).update(body).update(commitId).digest('hex')
    assert.equal(position.hash, expected.slice(0, 32))
  }
})
