import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HeartbeatSaver } from '#runtime/core/engine/dispatch/attempt.ts'
import { VirtualClock } from '#runtime/tools/testing/virtual-clock.ts'

const limits = { heartbeatStoreMs: 5_000, heartbeatStoreBytes: 1_000 }

function storing(before?: unknown) {
  const clock = new VirtualClock(0)
  const stored: [atMs: number, details: unknown][] = []
  const store = (details: unknown) => void stored.push([clock.now(), details])
  const advance = (toMs: number) => {
    while (clock.ring(toMs));
    clock.moveTo(toMs)
  }
  return { stored, advance, heartbeat: new HeartbeatSaver({ clock, limits, store }, before) }
}

test('the first heartbeat is stored at once, then the latest every five seconds', () => {
  const { stored, advance, heartbeat } = storing()
  for (let page = 1; page <= 12; page++) {
    heartbeat.record({ page }, 10)
    advance(page * 1_000)
  }
  assert.deepEqual(stored, [
    [0, { page: 1 }],
    [5_000, { page: 5 }],
    [10_000, { page: 10 }],
  ])
  assert.deepEqual(heartbeat.latest, { page: 12 })
  heartbeat.flush()
  assert.deepEqual(stored.at(-1), [12_000, { page: 12 }])
  advance(60_000)
  assert.equal(stored.length, 4)
})

test('details ten times as large are stored a tenth as often', () => {
  const { stored, advance, heartbeat } = storing()
  for (let second = 0; second <= 100; second++) {
    heartbeat.record({ second }, 10_000)
    advance((second + 1) * 1_000)
  }
  assert.deepEqual(
    stored.map(([atMs]) => atMs),
    [0, 50_000, 100_000],
  )
})

test('unchanged details are not stored again, even if the previous attempt stored them', () => {
  const { stored, advance, heartbeat } = storing({ page: 7 })
  for (const page of [7, 7, 8, 8, 8]) {
    heartbeat.record({ page }, 10)
    advance(0)
  }
  assert.deepEqual(stored, [[0, { page: 8 }]])
  heartbeat.record({ page: 8 }, 10)
  heartbeat.flush()
  assert.equal(stored.length, 1)
})
