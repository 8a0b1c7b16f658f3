import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine, emit } from 'xstate'
import { SKIPPED_MAX } from '#actors/ports/event-log.ts'
import { journalEvents } from '#runtime/core/shard/journal-events.ts'
import { defineMachine } from '#runtime/index.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'

const defineBell = (id: string) =>
  defineMachine({
    machine: createMachine({ id, on: { RING: { actions: emit({ type: 'rang' }) } } }),
    version: '1',
    create: () => undefined,
  })

test('a reader that has caught up reads no commit of another type, but gets its events and its progress', async t => {
  const [own, other] = [defineBell('own'), defineBell('other')]
  await using rt = await engineFixture([own, other])
  const ring = (bell: typeof own) => rt.actor(bell, 'a').send({ type: 'RING' })
  const { journal, host } = rt.engine.shard
  const deps = { journal: () => journal, followers: host.followers, turn: async () => {} }
  const pages = journalEvents({ type: 'own' }, deps)[Symbol.asyncIterator]()
  await pages.next()
  await ring(own)
  await pages.next()

  const reads = t.mock.method(journal, 'published')
  const next = pages.next()
  for (let count = 0; count < 20; count++) await ring(other)
  assert.equal(reads.mock.callCount(), 0)
  await ring(own)
  const { events, offset } = (await next).value
  assert.deepEqual([events.length, events[0].address, events[0].seq], [1, 'own/a', 3])

  const progress = pages.next()
  await Promise.all(Array.from({ length: SKIPPED_MAX }, () => ring(other)))
  assert.deepEqual((await progress).value, { events: [], offset: `${Number(offset) + SKIPPED_MAX}.0` })
  await pages.return?.()
})
