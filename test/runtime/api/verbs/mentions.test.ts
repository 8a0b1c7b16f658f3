/** `mentions` finds a text wherever an embedded runtime stores it, and fails if it cannot read something. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import Database from 'better-sqlite3'
import { defineAgent } from '#machines/agent/index.ts'
import { collectMentions, mentionPages } from '#runtime/api/client/mentions.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { createRuntime, type Mentions, type PerdureError } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import {
  assertAllFound,
  box,
  emailOf,
  eraseHalf,
  handleOf,
  plant,
  plantedActors,
  plantedOptions,
  plantedTexts,
  removed,
  textsIn,
} from '#test/support/planted-texts.ts'
import { textsInTables } from '#test/support/stored-columns.ts'

const logger = { warn() {}, error() {} }

function directoryFor(t: TestContext): string {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  return path
}

async function searchedByCommand(path: string): Promise<Mentions> {
  const { stdout, stderr } = await perdure(path, 'mentions', '--json', ...plantedTexts)
  assert.equal(stderr.replace(/^perdure: rows searched.*\n/gm, ''), '')
  return JSON.parse(stdout)
}

test('it finds every place while running, stopped and in a backup, and agrees with the tables', async t => {
  const [path, backup] = [directoryFor(t), join(directoryFor(t), 'backup')]
  const logged: string[] = []
  const note = (fields: unknown, message: string) => void logged.push(JSON.stringify([fields, message]))
  const options = { ...plantedOptions, path, logger: { warn: note, error: note } }
  {
    await using earlier = await createRuntime({ ...options, actors: [removed] })
    await handleOf(earlier, removed, 'r').send({ type: 'PUT', value: emailOf('removed-type') })
  }
  const runtime = await createRuntime({ authorize: () => true, ...options, actors: plantedActors })
  t.after(() => runtime.stop({ graceMs: 0 }))
  await plant(runtime)
  assertAllFound(await runtime.mentions(plantedTexts))
  assertAllFound(await searchedByCommand(path))
  await runtime.backup(backup)
  assertAllFound(await searchedByCommand(backup))

  // The search leaves no trace of its texts, so a second search finds nothing either.
  for (const _ of [1, 2]) {
    const { code, stdout, stderr } = await perdure(path, 'mentions', 'nobody@example.com')
    assert.deepEqual([code, stdout], [1, ''])
    assert.match(stderr, /not searched: the contents of blobs; NATS's streams; values that were hashed/)
  }
  assert.doesNotMatch(logged.join(), /nobody@/)
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"texts":["a"]}' }
  assert.equal((await runtime.fetch(new Request('http://localhost/mentions', request))).status, 404)

  const left = (await eraseHalf(runtime)).sort()
  assert.deepEqual(textsIn(await runtime.mentions(plantedTexts)), left)
  await runtime.stop({ graceMs: 0 })
  assert.deepEqual(textsIn(await searchedByCommand(path)), left)
  assert.deepEqual(textsInTables(path, plantedTexts), left)

  new Database(join(path, 'journal.db')).exec('ALTER TABLE audit ADD COLUMN note TEXT').close()
  assert.throws(() => textsInTables(path, plantedTexts), /audit\.note is new/)
})

test('a hit says how the value matched, and shows nothing of the values around it', async () => {
  await using runtime = await createTestRuntime({ actors: [box] })
  const value = {
    owner: 'ann@example.com',
    typed: 'Ann@Example.com',
    other: 'joann@example.com',
    watchers: ['ann@example.com'],
    'bob@example.com': { friend: 'ann@example.com' },
    cus_98765: 4711,
    street: 'HAUPTSTRASSE 1',
    name: 'RENE\u0301E',
  }
  await handleOf(runtime, box, 'b').send({ type: 'PUT', value })
  const inState = async (text: string) =>
    (await runtime.mentions([text])).actors
      .flatMap(({ hits }) => hits.filter(({ place }) => place === 'state'))
      .map(({ field, isWhole, isExact }) => [field.replace('context.value.', ''), isWhole, isExact])
  assert.deepEqual(await inState('ann@example.com'), [
    ['owner', true, true],
    ['typed', true, false],
    ['other', false, false],
    ['watchers[]', true, true],
    ['*.friend', true, true],
  ])
  assert.deepEqual(await inState('4711'), [['*', true, true]])
  assert.deepEqual(await inState('Hauptstraße'), [['street', false, false]])
  assert.deepEqual(await inState('renée'), [['name', true, false]])
  assert.deepEqual(await inState('joann@example.com\r'), [['other', false, false]])
  assert.deepEqual(await inState('a.n@example'), [])
  assert.doesNotMatch(JSON.stringify(await runtime.mentions(['ann@'])), /example|bob/)
})

test('it finds German and Turkish names in either case, and a name in the query of a URL', async () => {
  await using runtime = await createTestRuntime({ actors: [box] })
  const pairs = [
    ['Weiß', 'WEISS'],
    ['Yılmaz', 'YILMAZ'],
    ['İpek', 'ipek'],
    ['ilker', 'İLKER'],
    ['İnci'.toLowerCase(), 'INCI'],
    [`https://shop.example/?${new URLSearchParams({ name: 'Jörg Lee' })}`, 'Jörg Lee'],
  ] as const
  for (const [index, [value, text]] of pairs.entries()) {
    await handleOf(runtime, box, `b-${index}`).send({ type: 'PUT', value })
    const found = (await runtime.mentions([text])).actors.map(({ key }) => key)
    assert.deepEqual(found, [`b-${index}`], text)
  }
})

test('it finds a text that is escaped within JSON, also if that JSON is escaped again', async () => {
  await using runtime = await createTestRuntime({ actors: [box] })
  const pairs = [
    [String.raw`{"street":"M\u00FChlweg 7"}`, 'mühlweg 7'],
    [String.raw`{"photo":"https:\/\/shop.example\/ann%20lee"}`, 'https://shop.example/ann%20lee'],
    [String.raw`{"name":"\ud842\udfb7\u7530"}`, '𠮷田'],
    [JSON.stringify({ name: 'Jo "Red" Lee' }), 'Jo "Red" Lee'],
    [JSON.stringify({ login: String.raw`SHOP\nora` }), String.raw`SHOP\nora`],
    [JSON.stringify({ body: String.raw`{"name":"Wei\u00df"}` }), 'WEISS'],
    [`payload=${encodeURIComponent(String.raw`{"name":"Ren\u00e9e"}`)}`, 'Renée'],
  ] as const
  for (const [index, [value, text]] of pairs.entries()) {
    await handleOf(runtime, box, `b-${index}`).send({ type: 'PUT', value })
    const found = (await runtime.mentions([text])).actors.map(({ key }) => key)
    assert.deepEqual(found, [`b-${index}`], text)
  }
})

test("it reads an agent's conversation, and names the hits that belong to no actor", async t => {
  const agent = defineAgent({ type: 'chat', version: '1', model: 'none/none' })
  const path = directoryFor(t)
  await using runtime = await createRuntime({ actors: [box, agent], path, logger })
  await handleOf(runtime, box, 'b').send({ type: 'NOTHING' })
  await runtime.pause()
  await handleOf(runtime, agent, 'c').send({ type: 'MESSAGE', message: 'I am ann@example.com' })
  await perdure(path, 'erase', 'box/b', '--reason', 'request of ann@example.com')
  const { actors, otherHits } = await runtime.mentions(['ann@example.com'])
  assert.deepEqual(
    actors.map(({ id, hits }) => [id, hits.some(({ place }) => place === 'state')]),
    [['chat/c', true]],
  )
  assert.deepEqual(
    otherHits.map(({ place, field }) => [place, field]),
    [['audit', 'reason']],
  )
})

test('it refuses empty texts and too many hits, and names no text in the error', async () => {
  await using runtime = await createTestRuntime({ actors: [box] })
  for (const texts of [[], [''], ['ann', ' \n'], 'ann', [7], ['ann'.repeat(400)], Array(101).fill('ann')])
    await assert.rejects(runtime.mentions(texts as never), { code: 'InvalidEvent', message: /^(?!.*ann)/ })
  const texts = Array.from({ length: 100 }, (_, index) => `text ${index}`)
  const name = (index: number) => index.toString(26).replace(/\d/g, digit => 'QRSTUVWXYZ'[Number(digit)]!)
  const value = Object.fromEntries(Array.from({ length: 501 }, (_, index) => [name(index), texts.join()]))
  await handleOf(runtime, box, 'b').send({ type: 'PUT', value })
  await assert.rejects(runtime.mentions(texts), { code: 'InvalidEvent', message: /more than 100000 hits/ })
})

test('it goes on from page to page, beside traffic and across a compaction', async t => {
  await using runtime = await createRuntime({ actors: [box], path: directoryFor(t), logger })
  const keys = Array.from({ length: 1_200 }, (_, index) => `b-${index}`)
  await Promise.all(keys.map(key => handleOf(runtime, box, key).send({ type: 'PUT', value: 'ann' })))
  let isSearching = true
  const search = runtime.mentions(['ann']).finally(() => {
    isSearching = false
  })
  let sent = 0
  for (const compaction = runtime.compact(); isSearching; await compaction)
    await handleOf(runtime, box, keys[sent++ % keys.length]!).send({ type: 'NOTHING' })
  const places = (await search).actors.map(({ hits }) =>
    [...new Set(hits.map(({ place }) => place))].sort().join(),
  )
  assert.deepEqual(places, Array(keys.length).fill('history,state'))
})

test('it ends although traffic writes faster than one slice reads', async t => {
  await using runtime = await createRuntime({ actors: [box], path: directoryFor(t), logger })
  let created = 0
  const create = () => handleOf(runtime, box, `b-${1e6 + created++}`).send({ type: 'NOTHING' })
  await handleOf(runtime, box, 'a').send({ type: 'PUT', value: 'ann' })
  await Promise.all(Array.from({ length: 1_000 }, create))
  const createdMax = 15_000
  let isSearching = true
  const senders = Array.from({ length: 500 }, async () => {
    while (isSearching && created < createdMax) await create()
  })
  const { actors } = await runtime.mentions(['ann'])
  isSearching = false
  await Promise.all(senders)
  assert.equal(actors.length, 1)
  assert.ok(created < createdMax, 'the search ended only after the traffic')
})

test('a runtime that stops between two pages fails the search, whose error has the hits so far', async t => {
  await using runtime = await createRuntime({ actors: [box], path: directoryFor(t), logger })
  const value = Object.fromEntries(Array.from({ length: 40 }, (_, index) => [`field${index}`, 'ann']))
  const keys = Array.from({ length: 30 }, (_, index) => `b-${index}`)
  await Promise.all(keys.map(key => handleOf(runtime, box, key).send({ type: 'PUT', value })))
  async function* stopAfterFirstHits() {
    for await (const page of mentionPages((runtime as EmbeddedRuntime).api, ['ann'])) {
      yield page
      if (page.hits.length > 0) await runtime.stop()
    }
  }
  await assert.rejects(collectMentions(stopAfterFirstHits()), ({ code, details }: PerdureError) => {
    assert.match(String(details!.unread), /the rest of the data: .*stopped/)
    return code === 'Unavailable' && (details as unknown as Mentions).actors.length > 0
  })
})

const DAMAGES = {
  'a record': ["UPDATE actor SET checksum = 1 WHERE address = 'box/a'", /actors, box\/a: .*damaged/],
  'a snapshot': ['INSERT INTO snapshot SELECT no, 1, 1, record FROM actor LIMIT 1', /a snapshot is damaged/],
  'a commit': ["UPDATE segment_entries SET bytes = x'00' WHERE number = 1", /commits, 1: .*do not match/],
  "a commit's entries": ['DELETE FROM segment_entries WHERE number = 1', /its entries are missing/],
  'a whole commit': ['DELETE FROM segment WHERE number = 1', /segment 1 is missing/],
  'a dead letter': [
    "INSERT INTO dead_letter VALUES (1, 1, 'box/a', 0, '{}', '{}', x'c1c1', 1, 0)",
    /dead letters, 0+1-0+:/,
  ],
  'an audit record': ["INSERT INTO audit VALUES ('9', '', NULL, 'box', x'dc')", /audit log, 9:/],
} as const

for (const [what, [sql, named]] of Object.entries(DAMAGES))
  test(`damage to ${what} fails the search, whose error has all other hits`, async t => {
    const path = directoryFor(t)
    {
      await using runtime = await createRuntime({ actors: [box], path, logger })
      for (const key of ['a', 'b', 'c']) await handleOf(runtime, box, key).send({ type: 'PUT', value: 'ann' })
    }
    new Database(join(path, 'journal.db')).exec(sql).close()
    const { code, stdout, stderr } = await perdure(path, 'mentions', 'ann')
    assert.equal(code, 3, stderr)
    assert.match(stderr, named)
    assert.match(stdout, /^box\/c {2}history {2}command\.event\.value {2}is ann$/m)
    assert.match(stdout, /^box\/c {2}state {2}context\.value {2}is ann$/m)
    if (what !== 'a record') return
    await using runtime = await createRuntime({ actors: [box], path, logger })
    const { details } = await runtime.mentions(['ann']).then(
      () => assert.fail('the search has succeeded'),
      (error: PerdureError) => error,
    )
    assert.match(String(details!.unread), named)
    assert.equal((details as unknown as Mentions).actors.length, 3)
  })
