import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { Load } from '#runtime/core/observe/load.ts'
import { MemberLoad } from '#runtime/hosts/member/member-metrics.ts'

const load = (n: number): Load => ({
  inboxCommands: n,
  inboxRefused: n,
  internalCommands: 0,
  pendingCommands: 0,
  heldCommands: 0,
  deadLetters: n,
  activitiesRunning: n,
  activitiesWaiting: 0,
  catchingUp: 0,
  queuedEvents: 0,
  cacheActors: n,
  cacheHits: 10 * n,
  cacheMisses: 0,
  journalPosition: 100 * n,
  journalBytes: n,
  unmaterialized: { segments: n, bytes: n, since: undefined },
  unmaterializedMs: n,
})

suite('the load of all shards a member owns', () => {
  test('is the sum over the shards, except unmaterializedMs, which is the maximum', () => {
    const all = new MemberLoad().of(
      new Map([
        ['0 1', load(1)],
        ['1 1', load(2)],
      ]),
    )
    assert.deepEqual(
      [
        all.inboxCommands,
        all.journalPosition,
        all.cacheHits,
        all.unmaterialized.segments,
        all.unmaterializedMs,
      ],
      [3, 300, 30, 3, 2],
    )
  })

  test('keeps its counters when a shard moves away and when it returns', () => {
    const member = new MemberLoad()
    const hits = (loads: [string, Load][]) => member.of(new Map(loads)).cacheHits
    assert.equal(
      hits([
        ['0 1', load(1)],
        ['1 1', load(2)],
      ]),
      30,
    )
    assert.equal(hits([['0 1', load(1)]]), 30)
    assert.equal(hits([['0 1', load(3)]]), 50)
    // The shard returns with a new epoch, and its new host counts from zero.
    assert.equal(
      hits([
        ['0 1', load(3)],
        ['1 2', load(1)],
      ]),
      60,
    )
    assert.equal(hits([]), 60)
  })
})
