/** What a restore keeps from being read: actors that were erased after the backup, and hidden fields. Also the age of the last backup. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { setup } from 'xstate'
import { openJournal } from '#journal/index.ts'
import { readMemberFile } from '#runtime/core/shard/directory-mode.ts'
import { findStoreId } from '#runtime/core/shard/store-id.ts'
import { asks, defineMachine, type Runtime } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { all, BackupFixture, report, textsIn, vault } from '#test/support/bank.ts'
import { makeDeadLetter } from '#test/support/dead-letter.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { person } from '#test/support/note-taker.ts'
import { OperatedCluster } from '#test/support/operated-cluster.ts'
import { restoreAndResume } from '#test/support/restores.ts'
import { filesWith } from '#test/support/stored-text.ts'
import { NEVER_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const ageOf = async (runtime: Runtime) =>
  /^perdure_backup_age_seconds{kind="backup"} (.*)/m.exec(await runtime.metrics())?.[1] ?? ''

for (const source of ['an embedded runtime', 'a cluster'])
  test(`a backup of ${source} is restored without the actors that were erased later`, async t => {
    const fixture = await BackupFixture.open(t, [person, vault])
    const { url } = await serverFor(t)
    const cluster = source === 'a cluster' ? { servers: url, shards: 2 } : undefined
    const [backup, list] = [fixture.path('backup'), fixture.path('erasures')]
    const first = await fixture.start('first', { cluster, redact: ['text'], metrics: true })
    const note = (key: string, text: string) => first.actor(person, key).send({ type: 'NOTE', text })
    await note('again', 'former')
    await first.actor(person, 'again').erase()
    await first.consumerGroup('readers', person)
    for (const key of ['secret-ann', 'secret-listed', 'again', 'bob']) await note(key, `${key} says`)
    const failing = { type: 'FAIL', text: 'secret-letter' }
    await makeDeadLetter(first, 'person/secret-ann', failing, cluster?.servers)
    for (const [key, text] of [
      ['v', 'secret-deed'],
      ['v', 'shared'],
      ['w', 'shared'],
    ] as const)
      await first.actor(vault, key).send({ type: 'put', file: new Blob([text]) })
    assert.equal(await ageOf(first), '+Inf')
    await first.backup(backup)
    assert.match(await ageOf(first), /^\d{1,3}(\.|$)/)
    await Promise.all([first.actor(person, 'secret-ann').erase(), first.actor(vault, 'v').erase()])
    const where = cluster === undefined ? ['--path', fixture.path('first')] : ['--nats', url]
    const { stdout, stderr } = await perdure(undefined, 'audit', '--erasures', ...where)
    assert.equal(stderr, '')
    assert.doesNotMatch(stdout, /secret-/)
    await first.backup(fixture.path('newer'))
    const ofNewer = await perdure(fixture.path('newer'), 'audit', '--erasures')
    const hashesIn = (text: string) => text.match(/"actorHash":"\w+"/g)?.sort()
    assert.deepEqual(hashesIn(ofNewer.stdout) ?? ofNewer.stderr, hashesIn(stdout))
    if (source === 'a cluster')
      assert.match(
        (await perdure(fixture.path('newer/shard-0'), 'audit', '--erasures')).stderr,
        /one shard only/,
      )
    writeFileSync(list, `${stdout}person/secret-listed\r\n`)
    await fixture.stopAll()

    const check = async (runtime: Runtime) => {
      assert.equal(await runtime.count(person), 2)
      assert.equal((await runtime.actor(person, 'again').getSnapshot())?.context.text, 'again says')
      assert.deepEqual(await textsIn(runtime, 'w'), ['shared'])
      assert.deepEqual(await all(runtime.deadLetters.list()), [])
      const texts: string[] = []
      const consumer = (await runtime.consumerGroup('readers', person)).consume(
        ({ event }) => void texts.push(event.text),
      )
      await until(() => texts.length >= 2 || undefined)
      await consumer.stop()
      assert.deepEqual(texts.sort(), ['again says', 'bob says'])
      await fixture.stopAll()
    }
    const path = fixture.path('restored')
    assert.equal((await restoreAndResume(backup, path, '--erasures', list)).erased, 3)
    assert.notDeepEqual(filesWith(backup, 'secret-'), [])
    assert.deepEqual(filesWith(path, 'secret-'), [])
    assert.equal((await perdure(path, 'audit', '--erasures')).stdout.trim().split('\n').length, 4)
    const exported = (await perdure(path, 'export', 'person/bob')).stdout
    assert.match(exported, /\[redacted\]/)
    assert.doesNotMatch(exported, /bob says/)
    await check(await fixture.start('restored'))

    const second = await restoreAndResume(
      backup,
      '--nats',
      url,
      '--cluster-name',
      'second',
      '--shards',
      '1',
      '--erasures',
      list,
    )
    assert.deepEqual([second.erased, second.blobs, second.events], [3, 1, 2])
    await check(await fixture.start('member', { cluster: { servers: url, name: 'second' } }))
    assert.deepEqual(filesWith(fixture.path('member'), 'secret-'), [])
    for (const name of ['restored', 'member']) fixture.verify(name)
    assert.deepEqual(fixture.errors, [])
  })

test('a stopped directory of an earlier release keeps its hidden fields, and a wrong list restores nothing', async t => {
  const fixture = await BackupFixture.open(t, [person])
  const [backup, list, path] = [fixture.path('backup'), fixture.path('list'), fixture.path('restored')]
  await (await fixture.start('data')).actor(person, 'bob').send({ type: 'NOTE', text: 'hidden' })
  await fixture.stopAll()
  writeFileSync(fixture.path('data/redact.json'), '["text"]')
  await report('backup', backup, '--path', fixture.path('data'))
  assert.match(await ageOf(await fixture.start('data', { metrics: true })), /^\d/)
  for (const line of ['bob', 'person/bob/diary', '{"operation":"terminate"}', '{"at":']) {
    writeFileSync(list, `person/ann\n${line}\n`)
    assert.match(
      (await perdure(undefined, 'restore', backup, path, '--erasures', list)).stderr,
      /cannot read line 2 of/,
    )
    assert.equal(existsSync(path), false)
  }
  await restoreAndResume(backup, path)
  assert.match((await perdure(path, 'export', 'person/bob')).stdout, /\[redacted\]/)
})

test('a backup whose time cannot be stored succeeds with a warning', async t => {
  const fixture = await BackupFixture.open(t, [person])
  const lines: string[] = []
  const log = (_: object, message: string): void => void lines.push(message)
  const runtime = await fixture.start('data', { logger: { warn: log, error: log } })
  mkdirSync(fixture.path('data/last-backup'))
  await runtime.backup(fixture.path('backup'))
  assert.match(lines.join(), /the metrics do not show it/)
  await fixture.stopAll()
  const { stderr } = await perdure(fixture.path('data'), 'backup', fixture.path('of stopped'))
  assert.match(stderr, /the metrics do not show it/)
})

test('a backup keeps the hidden fields after NATS has lost them', async t => {
  const cluster = await OperatedCluster.open(t, [person])
  const member = await cluster.member('a', {}, {}, { redact: ['text'] })
  await member.actor(person, 'bob').send({ type: 'NOTE', text: 'hidden' })
  const { streams } = (await cluster.access()).connection.jsm
  const [bucket, filter] = ['KV_perdure_shards', '$KV.perdure_shards.redact']
  assert.equal((await streams.purge(bucket, { filter })).purged, 1)
  await until(async () => (await streams.getMessage(bucket, { last_by_subj: filter })) ?? undefined)
  await member.backup(cluster.path('backup'))
  assert.match((await perdure(cluster.path('backup/shard-0'), 'export', 'person/bob')).stdout, /\[redacted\]/)
})

test('and before a member has stored them again; so too the identity in idempotency keys', async t => {
  const cluster = await OperatedCluster.open(t, [person])
  const member = await cluster.member('a', {}, { streamsCheckMs: NEVER_MS }, { redact: ['text'] })
  await member.actor(person, 'bob').send({ type: 'NOTE', text: 'hidden' })
  const { streams } = (await cluster.access()).connection.jsm
  for (const key of ['redact', 'store', 'cluster'])
    await streams.purge('KV_perdure_shards', { filter: `$KV.perdure_shards.${key}` })
  await member.backup(cluster.path('backup'))
  const path = cluster.path('backup/shard-0')
  assert.match((await perdure(path, 'export', 'person/bob')).stdout, /\[redacted\]/)
  const journal = openJournal({ path, readOnly: true })
  const storeId = findStoreId(journal)
  journal.close()
  assert.ok(storeId)
  assert.equal(storeId, readMemberFile(cluster.path('a'))?.store)

  await member.stop()
  const { warnings } = await report('backup', cluster.path('without members'), '--nats', cluster.server.url)
  assert.match(warnings.join(), /may lack the option 'redact' and the identity/)
})

const desk = defineMachine({
  type: 'desk',
  version: '1',
  selectors: { isOpen: () => true },
  machine: setup({}).createMachine({ on: { KNOCK: { actions: [] } } }),
})

/** Asks until it gets an error, so at any moment its ask or the reply is in transit. */
const visitor = defineMachine({
  type: 'visitor',
  version: '1',
  machine: setup({ actors: { knock: asks(desk, 'isOpen', { timeoutMs: NEVER_MS }) } }).createMachine({
    initial: 'asking',
    states: {
      asking: {
        invoke: {
          src: 'knock',
          input: { key: 'd', event: { type: 'KNOCK' } },
          onDone: { target: 'asking', reenter: true },
          onError: 'left',
        },
      },
      left: { type: 'final' },
    },
  }),
})

test('asks that are in transit to an erased actor fail', async t => {
  const fixture = await BackupFixture.open(t, [desk, visitor])
  const [backup, list] = [fixture.path('backup'), fixture.path('erasures')]
  const start = () => fixture.start('first', { limits: { commitCommandsMax: 7 } })
  const first = await start()
  const keys = [...'abcdefghijk']
  await first.actor(desk, 'd').start(undefined)
  await Promise.all(keys.map(key => first.actor(visitor, key).start(undefined)))
  assert.equal(await first.count(visitor, { status: 'active' }), keys.length)
  await until(async () => {
    await fixture.stopAll()
    const journal = openJournal({ path: fixture.path('first'), readOnly: true })
    const ask = journal.pending().find(({ kind }) => kind === 'message')
    journal.close()
    if (ask === undefined) await (await start()).actor(desk, 'd').send({ type: 'KNOCK' })
    return ask
  })
  await report('backup', backup, '--path', fixture.path('first'))
  writeFileSync(list, 'desk/d')
  await restoreAndResume(backup, fixture.path('restored'), '--erasures', list)
  const restored = await fixture.start('restored')
  await until(async () => (await restored.count(visitor, { status: 'done' })) === keys.length || undefined)
})
