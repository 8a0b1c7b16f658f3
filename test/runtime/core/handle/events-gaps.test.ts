/** A reader of one actor's events is told when it misses some. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limits } from '#actors/limits/limits.js'
import { engineFixture } from '#test/support/engine-fixture.js'
import { noteTakerWith } from '#test/support/note-taker.js'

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
    assert.equal((await firstAfter(after)).value.id, '8.1')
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
    if (hasRead) assert.equal((await events.next()).value.id, '3.1')
    await ann.erase()
    await rt.advance(1)
    for (let seq = 2; seq <= 5; seq++) await ann.send(note)
    await assert.rejects(events.next(), { code: 'NotFound', message: /another actor has its key/ })
  })

test('events warns if pruning hides whether the actor was replaced, and not if it is the same', async t => {
  const logged: string[] = []
  const log = (_: object, message: string) => void logged.push(message)
  await using rt = await engineFixture([person], {}, { warn: log, error: log })
  for (const key of ['same', 'replaced']) {
    const actor = rt.actor(person, key)
    await actor.send(note)
    const events = actor.events({ signal: t.signal })[Symbol.asyncIterator]()
    if (key === 'replaced') await actor.erase()
    await rt.advance(1)
    for (let sent = 0; sent < 8; sent++) await actor.send(note)
    await rt.advance(2 * limits.retentionSweepMs)
    await events.next()
    assert.equal(/was started again/.test(logged.splice(0).join()), key === 'replaced')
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

test('a reader of a pruned child warns if the parent was replaced, and not if it is the same', async t => {
  const logged: string[] = []
  const log = (_: object, message: string) => void logged.push(message)
  await using rt = await engineFixture([person], {}, { warn: log, error: log })
  for (const key of ['same', 'replaced']) {
    const parent = rt.actor(person, key)
    await parent.send(note)
    await rt.advance(1)
    const changes = rt.engine.service.api.changes({ address: `person/${key}/diary`, signal: t.signal })
    if (key === 'replaced') await parent.erase()
    for (let sent = 0; sent < 8; sent++) await parent.send(note)
    await rt.advance(2 * limits.retentionSweepMs)
    await changes[Symbol.asyncIterator]().next()
    assert.equal(/was started again/.test(logged.splice(0).join()), key === 'replaced')
  }
})

test('an open stream gives the events of the next actor the ids that they have in its history', async t => {
  await using rt = await engineFixture([person])
  const ann = rt.actor(person, 'ann')
  const events = ann.events({ signal: t.signal })[Symbol.asyncIterator]()
  for (let actors = 0; actors < 2; actors++) {
    const next = events.next()
    await rt.advance(1)
    await ann.send(note)
    assert.equal((await next).value.id, '2.1')
    await ann.erase()
  }
})
