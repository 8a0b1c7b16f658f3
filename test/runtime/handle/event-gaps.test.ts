/** A reader of one actor's events is told when it misses some. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limits } from '../../../actors/limits/limits.js'
import { engineFixture } from '../../support/engine-fixture.js'
import { noteTakerWith } from '../../support/note-taker.js'

const person = noteTakerWith({ keep: { entries: 2 } })
const note = { type: 'NOTE', text: 'hello' } as const

test('events fails after an id whose successors were pruned, and begins with what is kept after 0', async t => {
  await using rt = await engineFixture([person])
  const ann = rt.actor(person, 'ann')
  for (let seq = 2; seq <= 9; seq++) await ann.send(note)
  await rt.advance(2 * limits.retentionSweepMs)
  const firstAfter = (after: string) => ann.events({ after, signal: t.signal })[Symbol.asyncIterator]().next()
  for (const after of ['1.1', '2.1', '6'])
    await assert.rejects(firstAfter(after), { code: 'NotFound', message: /pruned: .* begins at entry 8/ })
  for (const after of ['0', '7']) assert.equal((await firstAfter(after)).value.id, '8.1')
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
