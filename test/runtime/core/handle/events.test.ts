/** How a reader of events tells its actor from another one, in the cases that a test cannot provoke in a cluster. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type EventOrigin, resumedEvents } from '#runtime/core/handle/events.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'
import { person } from '#test/support/note-taker.ts'

const REPLACED = { code: 'NotFound', message: /another actor has its key/ }

/** Returns an actor with one event, which has replaced a deleted actor, and a function that reads its events. */
async function secondActor() {
  const rt = await engineFixture([person])
  const { api } = rt.engine.service
  const ann = rt.actor(person, 'ann')
  await ann.send({ type: 'NOTE', text: 'deleted' })
  const deleted = await api.published({ address: ann.id })
  await ann.erase()
  await ann.send({ type: 'NOTE', text: 'stored' })
  const present = await api.published({ address: ann.id })

  async function textsAfter(after: string, live: readonly (EventOrigin & { text: string })[] = []) {
    const emitted = live.map(({ text, ...origin }) => ({ ...origin, event: { type: 'noted', text } }))
    const texts: unknown[] = []
    for await (const event of resumedEvents({ address: ann.id, after }, emitted, api, undefined))
      texts.push(Object(event).text)
    return texts
  }
  return { deleted, present, textsAfter, [Symbol.asyncDispose]: () => rt[Symbol.asyncDispose]() }
}

test("a reader of the next actor skips the deleted actor's events that a lagging stream still brings", async () => {
  await using actor = await secondActor()
  const texts = await actor.textsAfter('0', [
    { text: 'lagging', seq: 9, incarnation: actor.deleted.incarnation },
    { text: 'live', seq: 3, incarnation: actor.present.incarnation },
  ])
  assert.deepEqual(texts, ['stored', 'live'])
})

test('among events that were exported without an incarnation, a seq that goes back ends the reader', async () => {
  await using actor = await secondActor()
  const live = [
    { text: 'live', seq: 3 },
    { text: 'of the next actor', seq: 2 },
  ]
  await assert.rejects(actor.textsAfter('0', live), REPLACED)
})

test('the id of an entry that was lost in a restore is refused, although its seq exists again', async () => {
  await using actor = await secondActor()
  const { seq, position } = actor.present.events[0]!
  assert.deepEqual(await actor.textsAfter(`${seq}.1@${position}`), [])
  await assert.rejects(actor.textsAfter(`${seq}.1@${position + 1}`), REPLACED)
})
