import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from '#actors/codec/codec.ts'
import { encodeAfter } from '#actors/codec/incremental.ts'
import { limits } from '#actors/limits/limits.ts'
import { ActorCache } from '#runtime/core/engine/commit/actor-cache.ts'
import type { ActorInstance } from '#runtime/core/engine/step/actor-instance.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { defineMachine } from '#runtime/index.ts'
import { counterMachine } from '#test/support/engine-counter.ts'
import { CommitMaker } from '#test/support/journal-commits.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'

const maker = new CommitMaker()
const counter = defineMachine({ machine: counterMachine, version: '1' })

function sessionOf(address: string): ActorInstance {
  const { record } = maker.make([{ address }]).records[0]!
  const bindings = new Bindings([counter])
  return { record, state: undefined, binding: bindings.find('counter', '1', [], address), weight: 0 }
}

test('when all cached actors are in use, an eviction examines only a few of them', () => {
  const [activeActorsMax, evictionLooksMax] = [2_000, 32]
  const asked = { ...limits, activeActorsMax, evictionLooksMax }
  const cache = new ActorCache(new MemoryJournal(), new Bindings([counter]), asked)
  const lives = Array.from({ length: activeActorsMax }, (_, key) => sessionOf(`counter/${key}`))
  for (const instance of lives) cache.put(instance, 0)
  for (let now = 1; now <= 20; now++) {
    // Mark all original actors as recently used.
    for (const { record } of lives) cache.get(record.address, now)
    const newcomer = sessionOf(`counter/new-${now}`)
    const placed = looksOf(() => cache.put(newcomer, now))
    assert.ok(placed <= evictionLooksMax + 1, `${placed} looks`)
    assert.equal(cache.size, activeActorsMax)
  }
})

test('shards of one process share the limit, and a cache above its capacity shrinks gradually', () => {
  const asked = { ...limits, activeActorsMax: 400 }
  let hosts = 1
  const cache = new ActorCache(new MemoryJournal(), new Bindings([counter]), asked, { hosts: () => hosts })
  let actors = 0
  const commit = () => {
    cache.committed(sessionOf(`counter/${actors++}`), actors)
    cache.sweep(actors)
  }
  while (actors < 500) commit()
  assert.equal(cache.size, 400)
  hosts = 4
  for (let commits = 0; commits < 100; commits++) commit()
  assert.ok(cache.size > 100 && cache.size < 310, `${cache.size}: little by little`)
  for (let commits = 0; commits < 300; commits++) commit()
  assert.equal(cache.size, 100)
  assert.notEqual(cache.get('counter/899', actors), undefined, 'those used last stay')
  hosts = 1
  while (actors < 1_500) commit()
  assert.equal(cache.size, 400)
})

test('actors that grow evict others, and one above the whole share of bytes stays alone', () => {
  const asked = { ...limits, activeActorBytesMax: 1_300_000 }
  const cache = new ActorCache(new MemoryJournal(), new Bindings([counter]), asked, { hosts: () => 2 })
  let now = 0
  const put = (key: number, weight: number) => cache.put({ ...sessionOf(`counter/${key}`), weight }, ++now)
  for (let key = 0; key < 30; key++) put(key, 10_000)
  assert.equal(cache.size, 10)
  put(20, 50_000)
  assert.equal(cache.size, 6)
  put(30, 1_000_000)
  assert.deepEqual([cache.size, cache.get('counter/30', now)?.weight], [1, 1_000_000])
  put(30, 10_000)
  for (let key = 0; key < 30; key++) put(key, 10_000)
  assert.equal(cache.size, 10)
})

test('the parts that are kept of a large state count toward the bytes', () => {
  const cache = new ActorCache(new MemoryJournal(), new Bindings([counter]), {
    ...limits,
    activeActorBytesMax: 1_000_000,
  })
  const state = [Array.from({ length: 1_000 }, (_, id) => ({ id }))]
  const whole = () => encode(state)
  const encoding = encodeAfter(encodeAfter(undefined, state, whole), state, whole)
  for (let key = 0; key < 30; key++) cache.put({ ...sessionOf(`counter/${key}`), encoding }, key)
  assert.equal(cache.size, 5)
  for (let key = 0; key < 30; key++) cache.put(sessionOf(`counter/${key}`), 30 + key)
  assert.equal(cache.size, 30)
})

/** Counts calls of `Map.set` during `work`: one for each actor that is inserted or moved. */
function looksOf(work: () => void): number {
  const { set } = Map.prototype
  let times = 0
  Map.prototype.set = function (...args) {
    times++
    return set.apply(this, args)
  }
  try {
    work()
  } finally {
    Map.prototype.set = set
  }
  return times
}
