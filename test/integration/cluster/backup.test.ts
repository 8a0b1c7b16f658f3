/** What a backup and a restore keep besides actors, and what they refuse. */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { appendFileSync, cpSync, existsSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { Kvm } from '@nats-io/kv'
import { Objm } from '@nats-io/obj'
import { z } from 'zod'
import { CURRENT_FORMAT } from '#actors/model/formats.ts'
import { LogFloors } from '#cluster/checkpoints/log-floor.ts'
import { namesOf } from '#cluster/connection/names.ts'
import { WRITTEN_FORMAT } from '#cluster/members/operator-settings.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { defineStore, defineWorkflow, type Runtime } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { account, all, BackupFixture, OPENING, report, textsIn, vault } from '#test/support/bank.ts'
import { connectionFor } from '#test/support/cluster-log.ts'
import { makeDeadLetter } from '#test/support/dead-letter.ts'
import { connectionTo, jetstreamOf, managerOf, serverFor } from '#test/support/nats/nats-fixture.ts'
import { restoreAndResume } from '#test/support/restores.ts'
import { filesWith } from '#test/support/stored-text.ts'
import { NEVER_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const list = defineStore({
  type: 'list',
  version: '1',
  create: () => undefined,
  keep: { entries: 3 },
  schemas: { events: { add: z.object({ item: z.number() }) } },
  store: {
    context: { items: [] as number[] },
    on: {
      add: ({ items }, { item }: { item: number }) => {
        if (item < 0) throw new Error('negative')
        return { items: [...items, item] }
      },
    },
  },
})

const notice = defineWorkflow({
  type: 'notice',
  version: '1',
  retainMs: 1,
  types: { emitted: {} as { type: 'posted'; text: string } },
  *run({ emit, sleep }, text: string) {
    yield* sleep(0)
    emit({ type: 'posted', text })
  },
})

const actors = [account, list, notice, vault]
const book = (cents: number) => ({ type: 'book', transfer: 't', cents }) as const
const itemsOf = async (runtime: Runtime) => (await runtime.actor(list, 'l').getSnapshot())?.context.items

async function textsOf(runtime: Runtime, count: number): Promise<string[]> {
  const texts: string[] = []
  const consumer = (await runtime.consumerGroup('board', notice)).consume(
    ({ event }) => void texts.push(event.text),
  )
  await until(() => texts.length >= count || undefined)
  await consumer.stop()
  return texts.sort()
}

test('an embedded runtime moves to a cluster and back with its timers, schedules, dead letters and groups', async t => {
  const fixture = await BackupFixture.open(t, actors)
  const { url } = await serverFor(t)
  const first = await fixture.start('first')
  await first.actor(account, 'ann').send(book(1), { id: 'once' })
  await first.actor(account, 'ann').send(book(5), { delayMs: NEVER_MS })
  await (
    await first.schedule('yearly', { cron: '0 0 1 1 *', start: account, missed: 'last', input: {} as never })
  ).pause('closed')
  await assert.rejects(first.actor(list, 'l').send({ type: 'add', item: -1 }), { code: 'StepFailed' })
  await makeDeadLetter(first, 'list/l', { type: 'add', item: -1 })
  await first.actor(vault, 'v').send({ type: 'put', file: new Blob(['title deed']) })
  await first.consumerGroup('board', notice)
  await first.actor(notice, 'read').start('read')
  assert.deepEqual(await textsOf(first, 1), ['read'])
  await first.actor(notice, 'unread').start('unread')
  await first.actor(notice, 'unread').output()
  await first.actor(account, 'bob').send(book(1))
  await first.actor(account, 'bob').terminate('closed')
  const stateOf = async (runtime: Runtime) => ({
    audit: await (await runtime.fetch(new Request('http://localhost/audit?type=account&key=bob'))).text(),
    pending: await runtime.actor(account, 'ann').pending(),
    history: await all(runtime.actor(account, 'ann').history()),
    earlier: (await runtime.actor(account, 'ann').getSnapshot({ atSeq: 1 }))?.context,
    files: await textsIn(runtime, 'v'),
    schedules: await all(runtime.schedules()),
    letters: (await all(runtime.deadLetters.list())).map(({ id: _, ...letter }) => letter),
    isDuplicate: (await runtime.actor(account, 'ann').send(book(1), { id: 'once' })).duplicate,
  })
  const before = await stateOf(first)
  assert.deepEqual([before.letters.length, before.isDuplicate], [1, true])
  assert.match(before.audit, /"reason":"closed"/)
  await report('backup', fixture.path('up'), '--path', fixture.path('first'))
  await fixture.stopAll()

  await restoreAndResume(fixture.path('up'), '--nats', url, '--shards', '3')
  const member = await fixture.start('member', { cluster: { servers: url } })
  assert.deepEqual(await stateOf(member), before)
  for (const text of ['new', 'secret', 'third'])
    await member.actor(notice, text).start(text, { until: 'done' })
  await report('backup', fixture.path('down'), '--nats', url)
  await fixture.stopAll()

  await restoreAndResume(fixture.path('down'), fixture.path('last'))
  const last = await fixture.start('last')
  assert.deepEqual(await stateOf(last), before)
  await last.actor(notice, 'secret').erase()
  assert.deepEqual(await textsOf(last, 3), ['new', 'third', 'unread'])
  const [letter] = await all(last.deadLetters.list())
  await last.deadLetters.drop(letter!.id)
  await last.actor(vault, 'v').erase()
  for (const erased of ['title deed', 'secret'])
    assert.ok(
      !filesWith(fixture.path('last'), erased).includes(join(fixture.path('last'), 'journal.db')),
      erased,
    )
  await last.actor(account, 'ann').reset({ toSeq: 1, reason: 'a test' })
  assert.equal(await last.actor(account, 'ann').select('balance'), OPENING)
  await fixture.stopAll()
  for (const name of ['member', 'last']) fixture.verify(name)
  assert.deepEqual(fixture.errors, [])
})

test('commands that a stopped cluster has acknowledged are validated and applied once, in order', async t => {
  const fixture = await BackupFixture.open(t, actors)
  const { url } = await serverFor(t)
  const member = await fixture.start('a', { cluster: { servers: url, shards: 2 } })
  await member.actor(list, 'l').send({ type: 'add', item: 0 })
  await member.actor(vault, 'first').send({ type: 'put', file: new Blob(['creates the object store']) })
  await fixture.stopAll()
  const js = jetstreamOf(await connectionTo(t, url))
  const items = Array.from({ length: 1_200 }, (_, item) => item)
  const bodies = [...items.slice(1), 'invalid'].map(item => JSON.stringify({ type: 'add', item }))
  await Promise.all([...bodies, 'no JSON'].map(body => js.publish('perdure.cmd.list.l', body)))
  const file = { $blob: hash('sha256', 'unread'), size: 6 }
  await (await new Objm(js).open('perdure_blobs')).putBlob({ name: file.$blob }, Buffer.from('unread'))
  await js.publish('perdure.cmd.vault.v', JSON.stringify({ type: 'put', file }))
  const saved = await report('backup', fixture.path('backup'), '--nats', url)
  assert.deepEqual([saved.commands, saved.warnings], [items.length + 2, []])

  // No runtime has started on this directory, so its own backup must hold the commands too.
  await restoreAndResume(fixture.path('backup'), fixture.path('embedded'))
  await report('backup', fixture.path('second'), '--path', fixture.path('embedded'))
  await restoreAndResume(fixture.path('second'), '--nats', url, '--cluster-name', 'copy', '--shards', '3')
  const embedded = await fixture.start('embedded')
  assert.deepEqual(await itemsOf(embedded), items)
  await fixture.stopAll()
  for (const runtime of [
    await fixture.start('embedded'),
    await fixture.start('b', { cluster: { servers: url, name: 'copy' } }),
  ]) {
    await until(async () => (await runtime.stats()).deadLetters === 2 || undefined)
    assert.deepEqual(await itemsOf(runtime), items)
    await until(async () => (await textsIn(runtime, 'v')).join() === 'unread' || undefined)
  }
})

test('history that no copy has any more is reported, and the states are restored', async t => {
  const fixture = await BackupFixture.open(t, actors)
  const { url } = await serverFor(t)
  const limits = { checkpointEntriesMin: 2, checkpointEntriesPerActor: 1, checkpointCheckMs: 20 }
  const member = await fixture.start('a', {
    cluster: { servers: url, shards: 1, checkpointHistory: false },
    limits,
  })
  const floors = new LogFloors(await connectionFor(t, url), { names: namesOf() })
  let balance = OPENING
  const bookOne = async () => {
    await member.actor(account, 'ann').send(book(1))
    balance++
  }
  await bookOne()
  // A checkpoint includes the entries that are not materialized.
  const journal = (member as ClusterMember).shard(0)!.journal!
  await until(() => journal.backlog().segments === 0 || undefined)
  const { position } = journal
  await until(async () => {
    await bookOne()
    return ((await floors.get(0))?.position ?? 0) > position || undefined
  })
  assert.deepEqual((await report('backup', fixture.path('running'), '--nats', url)).warnings, [])
  assert.deepEqual(readdirSync(join(fixture.path('a'), 'transfers')), [])
  await fixture.stopAll()
  const saved = await report('backup', fixture.path('stopped'), '--nats', url)
  const restored = await restoreAndResume(fixture.path('stopped'), fixture.path('embedded'))
  assert.match(
    saved.warnings.join(),
    /history of shard 0 before position \d+ is not in the backup: no running member/,
  )
  assert.match(restored.warnings.join(), /lacks the history of its shard 0/)
  const embedded = await fixture.start('embedded')
  await embedded.actor(account, 'ann').send(book(1))
  assert.equal(await embedded.actor(account, 'ann').select('balance'), balance + 1)
  await fixture.stopAll()
  fixture.verify('embedded')
})

test('a restore refuses a damaged backup and an existing cluster, and leaves nothing behind', async t => {
  const fixture = await BackupFixture.open(t, actors)
  const { url } = await serverFor(t)
  const connection = await connectionTo(t, url)
  const { streams } = await managerOf(connection)
  const member = await fixture.start('a', { cluster: { servers: url, shards: 2 } })
  await member.actor(account, 'ann').send(book(1))
  const backup = fixture.path('backup')
  await report('backup', backup, '--nats', url)
  const before = await all(streams.names())
  const refused = async (pattern: RegExp, ...args: string[]) => {
    const { code, stderr } = await perdure(undefined, 'restore', ...args)
    assert.match(stderr, pattern)
    assert.ok(code === 2 || code === 3)
    assert.deepEqual((await all(streams.names())).sort(), before.toSorted())
  }
  const elsewhere = ['--nats', url, '--cluster-name', 'copy']
  await refused(/cluster 'perdure' already exists/, backup, '--nats', url)
  await refused(/'--shards' is for a new cluster/, backup, fixture.path('new'), '--shards', '2')
  await refused(/only one shard of a cluster/, join(backup, 'shard-1'), ...elsewhere)
  const damaged = fixture.path('damaged')
  cpSync(backup, damaged, { recursive: true })
  appendFileSync(join(damaged, 'shard-1', 'journal.db'), 'x')
  await refused(/shard-1.journal.db does not match the backup's manifest/, damaged, ...elsewhere)
  rmSync(join(damaged, 'events'))
  await refused(/events is damaged/, damaged, fixture.path('new'))
  assert.ok(!existsSync(fixture.path('new')) && !existsSync(fixture.path('new.unfinished')))

  const one = await perdure(undefined, 'restore', join(backup, 'shard-1'), fixture.path('one'))
  assert.match(one.stderr, /warning: .* is only one shard of a cluster/)

  // A stream that cannot be created, after others were.
  await streams.add({ name: 'OTHER', subjects: ['copy.image.>'] })
  before.push('OTHER')
  await refused(/cannot create stream COPY_IMAGES/, backup, ...elsewhere)
  await streams.delete('OTHER')

  // As a restore leaves it that is killed at once, and one that is killed while it creates or deletes streams.
  await new Kvm(jetstreamOf(connection)).create('copy_shards')
  await restoreAndResume(backup, ...elsewhere)
  await streams.delete('COPY_JOURNAL')
  const notes = await new Kvm(jetstreamOf(connection)).open('copy_shards')
  await notes.put('restore', JSON.stringify({ id: 'killed', expiresAt: 0 }))
  const cluster = { servers: url, name: 'copy' }
  await assert.rejects(fixture.start('b', { cluster }), /the restore of cluster 'copy' is not complete/)
  await restoreAndResume(backup, ...elsewhere)
  // The cluster knows the structure that its actors ran, although no member has a journal yet.
  const outlines = (await all(await notes.keys('outline.>'))).length
  assert.equal(outlines, 1)
  assert.equal(
    await (await fixture.start('b', { cluster })).actor(account, 'ann').select('balance'),
    OPENING + 1,
  )
})

test('a command line refuses to back up a cluster whose format it does not know', async t => {
  const fixture = await BackupFixture.open(t, actors)
  const server = await serverFor(t)
  await (await fixture.start('a', { cluster: { servers: server.url, shards: 1 } })).stop()
  const members = await new Kvm(jetstreamOf(await connectionTo(t, server.url))).open('perdure_members')
  await members.put(WRITTEN_FORMAT, JSON.stringify({ written: CURRENT_FORMAT + 1, member: 'newer', at: 0 }))
  const { code, stderr } = await perdure(undefined, 'backup', fixture.path('backup'), '--nats', server.url)
  assert.match(
    stderr,
    new RegExp(`the cluster writes format ${CURRENT_FORMAT + 1}.*version that the members run`),
  )
  assert.ok(code !== 0 && !existsSync(fixture.path('backup')))
})
