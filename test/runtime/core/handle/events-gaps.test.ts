/** A reader of one actor's events is told when it misses some. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import { defineWorkflow } from '#runtime/index.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'
import { noteTakerWith } from '#test/support/note-taker.ts'

const person = noteTakerWith({ keep: { entries: 2 } })
const note = { type: 'NOTE', text: 'hello' } as const

test('events begins with what is kept, and warns if entries after its id were pruned', async t => {
  const logged: string[] = []
  const log = (_: object, message: string) => void logged.push(message)
  await using rt = await engineFixture([person], {}, { warn: log, error: log })
  const ann = rt.actor(person, 'ann')
  for (let seq = 2; seq <= 9; seq++) await ann.send(note)
  await rt.advance(2 * limits.retentionSweepMs)
  const firstAfter = (after: string) => ann.events({ after, signal: t.signal })[Symbol.asyncIterator]().next()
  for (const after of ['0', '1.1', '2.1', '6', '7']) {
    assert.match((await firstAfter(after)).value.id, /^8\.1@/)
    assert.equal(/may have missed/.test(logged.splice(0).join()), !['0', '7'].includes(after), after)
  }
})

test('events fails when the next actor at the address has passed a slow reader', async t => {
  await using rt = await engineFixture([person])
  const ann = rt.actor(person, 'ann')
  await ann.send(note)
  const events = ann.events({ after: '0', signal: t.signal })[Symbol.asyncIterator]()
  await events.next()
  await ann.erase()
  await rt.advance(1)
  for (let seq = 2; seq <= 4; seq++) await ann.send(note)
  await assert.rejects(events.next(), { code: 'NotFound', message: /another actor has its key/ })
})

for (const when of ['before its first read', 'after its queue has overflowed'])
  test(`events fails when the next actor has passed a reader ${when}`, async t => {
    await using rt = await engineFixture([person], { eventsWaitingMax: 1 })
    const ann = rt.actor(person, 'ann')
    await ann.send(note)
    const hasRead = when.startsWith('after')
    const events = ann.events({ after: hasRead ? '0' : '2.1', signal: t.signal })[Symbol.asyncIterator]()
    if (hasRead) await events.next()
    for (let seq = 3; seq <= 4; seq++) await ann.send(note)
    if (hasRead) assert.match((await events.next()).value.id, /^3\.1@/)
    await ann.erase()
    await rt.advance(1)
    for (let seq = 2; seq <= 5; seq++) await ann.send(note)
    await assert.rejects(events.next(), { code: 'NotFound', message: /another actor has its key/ })
  })

const quiet = { warn() {}, error() {} }
const REPLACED = { code: 'NotFound', message: /another actor has its key/ }

test('events fails if the actor was replaced and then pruned, and not if it was only pruned', async t => {
  await using rt = await engineFixture([person], {}, quiet)
  for (const key of ['same', 'replaced']) {
    const actor = rt.actor(person, key)
    await actor.send(note)
    const events = actor.events({ signal: t.signal })[Symbol.asyncIterator]()
    if (key === 'replaced') await actor.erase()
    await rt.advance(1)
    for (let sent = 0; sent < 8; sent++) await actor.send(note)
    await rt.advance(2 * limits.retentionSweepMs)
    await (key === 'replaced' ? assert.rejects(events.next(), REPLACED) : events.next())
  }
})

test('changes fails when the next actor has passed a reader before its first read', async t => {
  await using rt = await engineFixture([person])
  const ann = rt.actor(person, 'ann')
  await ann.send(note)
  const changes = ann.changes({ signal: t.signal })[Symbol.asyncIterator]()
  await ann.erase()
  await rt.advance(1)
  for (let seq = 2; seq <= 4; seq++) await ann.send(note)
  await assert.rejects(changes.next(), { code: 'NotFound', message: /another actor has its key/ })
})

test('changes fails when an actor that has had no step since the call is replaced', async t => {
  await using rt = await engineFixture([person])
  const ann = rt.actor(person, 'ann')
  await ann.start(undefined)
  await ann.terminate('a test')
  const next = ann.changes({ signal: t.signal })[Symbol.asyncIterator]().next()
  const failed = assert.rejects(next, { code: 'NotFound' })
  await ann.erase()
  await rt.advance(1)
  for (let seq = 2; seq <= 3; seq++) await ann.send(note)
  await failed
})

test('a reader of a pruned child fails if the parent was replaced, and not if it is the same', async t => {
  await using rt = await engineFixture([person], {}, quiet)
  for (const key of ['same', 'replaced']) {
    const parent = rt.actor(person, key)
    await parent.send(note)
    await rt.advance(1)
    const changes = rt.engine.service.api.changes({ address: `person/${key}/diary`, signal: t.signal })
    if (key === 'replaced') await parent.erase()
    for (let sent = 0; sent < 8; sent++) await parent.send(note)
    await rt.advance(2 * limits.retentionSweepMs)
    const next = changes[Symbol.asyncIterator]().next()
    await (key === 'replaced' ? assert.rejects(next, REPLACED) : next)
  }
})

const job = defineWorkflow({
  type: 'job',
  version: '1',
  reopen: 'ended',
  keep: { entries: 2 },
  snapshotEvery: 2,
  types: { emitted: {} as { type: 'began'; run: string } },
  *run({ emit, sleep }, run: string) {
    for (let second = 0; second < 5; second++) yield* sleep('1s')
    emit({ type: 'began', run })
  },
})

test('a saved id whose run was pruned stays valid after a reopen, and not after a deletion', async t => {
  await using rt = await engineFixture([job], {}, quiet)
  const nightly = rt.actor(job, 'nightly')
  const run = async (name: string) => {
    await nightly.start(name)
    await rt.advance(5_000 + 2 * limits.retentionSweepMs)
  }
  const firstAfter = async (after: string) =>
    (await nightly.events({ after, signal: t.signal })[Symbol.asyncIterator]().next()).value
  await run('first')
  const { id } = await firstAfter('0')
  await run('second')
  await assert.rejects(nightly.getSnapshot({ atSeq: 7 }), { message: /was pruned/ })
  assert.equal((await firstAfter(id)).event.run, 'second')

  await nightly.erase()
  for (const name of ['third', 'fourth']) await run(name)
  await assert.rejects(firstAfter(id), REPLACED)
})

test('changes goes on after a reopen, although the state at which it was called has been pruned', async t => {
  await using rt = await engineFixture([job], {}, quiet)
  const nightly = rt.actor(job, 'nightly')
  await nightly.start('first')
  const changes = nightly.changes({ signal: t.signal })[Symbol.asyncIterator]()
  await rt.advance(5_000 + 2 * limits.retentionSweepMs)
  await nightly.start('second')
  await rt.advance(2 * limits.retentionSweepMs)
  await assert.rejects(nightly.getSnapshot({ atSeq: 1 }), { message: /was pruned/ })
  await assert.doesNotReject(changes.next())
})
