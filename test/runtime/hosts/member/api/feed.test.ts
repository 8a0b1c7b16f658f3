/** The states that an owner pushes to the followers of an actor, live and from its history. */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { readFeedMessage, readFeedRequest } from '#runtime/api/nats/feeds.ts'
import type { FeedRequest } from '#runtime/api/remote/transport.ts'
import { EventFeed } from '#runtime/hosts/member/api/event-feed.ts'
import { Feed } from '#runtime/hosts/member/api/feed.ts'
import { defineMachine } from '#runtime/index.ts'
import type { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { counterMachine } from '#test/support/engine-counter.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'

const counter = defineMachine({ machine: counterMachine, version: '1', create: () => ({ from: 0 }) })
const ADDRESS = 'counter/c'

/** A feed of the counter, and the messages it sent: seqs, or `nobody` if the actor does not exist. */
function feedOf(rt: VirtualTimeRuntime, request: Omit<FeedRequest, 'address'>, readAheadEntriesMax = 64) {
  const { service } = rt.engine
  const told: (number | string)[] = []
  const send = (bytes: Uint8Array) => {
    const news = readFeedMessage(bytes)
    told.push(news.kind === 'state' ? news.view.seq : news.kind)
  }
  const limits = { ...service.limits, readAheadEntriesMax }
  const feed = new Feed({ address: ADDRESS, ...request }, { service, clock: service.clock, limits, send })
  let isOver = false
  const ended = feed.run().finally(() => {
    isOver = true
  })
  // The feed rejects when the runtime stops at the end of the test.
  ended.catch(() => {})
  return { feed, told, ended, isOver: () => isOver }
}

suite('a feed of an actor', () => {
  test('reports that the actor does not exist, then its start and each later state', async () => {
    await using rt = await engineFixture([counter])
    const { feed, told, ended } = feedOf(rt, {})
    const c = rt.actor(counter, 'c')
    for (let n = 0; n < 3; n++) await c.send({ type: 'ADD', n: 1 })
    assert.deepEqual(told, ['nobody', 1, 2, 3, 4])
    feed.end()
    await ended
    await c.send({ type: 'ADD', n: 1 })
    assert.deepEqual(told, ['nobody', 1, 2, 3, 4], 'nothing once it has ended')
  })

  test('begins with the current state, or with all states after a given seq', async () => {
    await using rt = await engineFixture([counter])
    const c = rt.actor(counter, 'c')
    for (let n = 0; n < 5; n++) await c.send({ type: 'ADD', n: 1 })
    const fromNow = feedOf(rt, {})
    const fromThree = feedOf(rt, { after: 3 })
    const fromLast = feedOf(rt, { after: 6 })
    // These commits happen while `fromThree` is still reading the history.
    await Promise.all([c.send({ type: 'ADD', n: 1 }), c.send({ type: 'ADD', n: 1 })])
    await c.send({ type: 'ADD', n: 1 })
    while (fromThree.told.length < 6) await new Promise(setImmediate)
    assert.deepEqual(fromNow.told, [6, 7, 8, 9])
    assert.deepEqual(fromThree.told, [4, 5, 6, 7, 8, 9])
    assert.deepEqual(fromLast.told, [7, 8, 9])
  })

  test('notices that the next actor at the address has passed its subscriber', async () => {
    await using rt = await engineFixture([counter])
    const c = rt.actor(counter, 'c')
    await c.send({ type: 'ADD', n: 1 })
    const seen = { after: 2, at: rt.engine.service.readSync(ADDRESS)?.at }
    await rt.advance(1)
    await c.send({ type: 'ADD', n: 1 })
    assert.deepEqual(feedOf(rt, seen).told, [3])
    await c.erase()
    for (let n = 0; n < 2; n++) await c.send({ type: 'ADD', n: 1 })
    assert.equal(feedOf(rt, { ...seen, isCompact: true }).told[0], 'nobody')
    await assert.rejects(feedOf(rt, seen).ended, /another actor has its key/)
  })

  test('of events tells a removal after which entries may be missing from one that it has seen', async () => {
    await using rt = await engineFixture([counter])
    const { service } = rt.engine
    const told: (number | string)[] = []
    const send = (bytes: Uint8Array) => {
      const message = readFeedMessage(bytes)
      told.push(message.kind === 'state' ? message.view.seq : message.kind)
    }
    const { clock, limits } = service
    const run = () => new EventFeed({ address: ADDRESS, after: 1 }, { service, clock, limits, send }).run()
    await rt.actor(counter, 'c').send({ type: 'ADD', n: 1 })
    const open = run()
    await rt.actor(counter, 'c').erase()
    await Promise.all([open, rt.advance(limits.changesWaitMs)])
    assert.equal(told.splice(0).at(-1), 0)
    await Promise.all([run(), rt.advance(limits.changesWaitMs)])
    assert.deepEqual(told, ['nobody'])
  })

  test('ends after readAheadEntriesMax states or after changesWaitMs', async () => {
    await using rt = await engineFixture([counter])
    const c = rt.actor(counter, 'c')
    for (let n = 0; n < 9; n++) await c.send({ type: 'ADD', n: 1 })
    const short = feedOf(rt, { after: 0 }, 4)
    await short.ended
    assert.deepEqual(short.told, [1, 2, 3, 4])
    const quiet = feedOf(rt, {})
    await rt.advance(rt.engine.service.limits.changesWaitMs - 1)
    assert.equal(quiet.isOver(), false)
    await rt.advance(1)
    await quiet.ended
    assert.deepEqual(quiet.told, [10])
  })

  test('for a wait for the end leaves out the states between the start and the end, except its last', async () => {
    await using rt = await engineFixture([counter])
    const c = rt.actor(counter, 'c')
    const first = feedOf(rt, { isForEnd: true })
    for (let n = 0; n < 3; n++) await c.send({ type: 'ADD', n: 1 })
    assert.deepEqual(first.told, ['nobody', 1])
    first.feed.end()
    assert.deepEqual(first.told, ['nobody', 1, 4])
    const second = feedOf(rt, { isForEnd: true, after: 4 })
    await c.send({ type: 'ADD', n: 1 })
    await c.terminate('a test')
    assert.deepEqual(second.told, [6])
  })

  test('rejects when the runtime stops', async () => {
    const rt = await engineFixture([counter])
    const { ended } = feedOf(rt, {})
    await rt.stop()
    await assert.rejects(ended, /stopped/)
  })

  test('sends only the encoded state if isCompact is set, otherwise the decoded view too', async () => {
    await using rt = await engineFixture([counter])
    await rt.actor(counter, 'c').send({ type: 'ADD', n: 7 })
    const views = [true, false].map(isCompact => {
      let view: unknown
      const { service } = rt.engine
      const send = (bytes: Uint8Array) => {
        const news = readFeedMessage(bytes)
        if (news.kind === 'state') view = news.view
      }
      const { clock, limits } = service
      const feed = new Feed({ address: ADDRESS, isCompact }, { service, clock, limits, send })
      void feed.run()
      feed.end()
      return view as { readonly context?: unknown; readonly state: Uint8Array }
    })
    assert.deepEqual(
      views.map(view => [view.context, view.state.length > 0]),
      [
        [undefined, true],
        [{ n: 7, notes: [] }, true],
      ],
    )
  })
})

test('a request for a compact feed is read under its released name', () => {
  assert.equal(readFeedRequest({ address: ADDRESS, isBare: true }).isCompact, true)
})
