import assert from 'node:assert/strict'
import { test } from 'node:test'
import { StalledServer } from '#cluster/connection/connection.ts'

const TERM_MS = 100

/** The times at which the client switches servers, when `leave` is called every millisecond. */
function leavings(untilMs: number, heardAt: (now: number) => number): number[] {
  const left: number[] = []
  const connection = { switchServer: () => void left.push(now) }
  let now = 0
  const stalledServer = new StalledServer(connection, TERM_MS, now)
  for (; now < untilMs; now++) stalledServer.leave(now, heardAt(now))
  return left
}

test('a stalled server is left after one term; each further server gets longer, up to a limit', () => {
  assert.deepEqual(
    leavings(2_000, () => Number.NEGATIVE_INFINITY),
    [100, 300, 700, 1_100, 1_500, 1_900],
  )
})

test('a server that makes progress is kept, and progress resets the wait to one term', () => {
  assert.deepEqual(
    leavings(2_000, now => Math.min(now, 1_000)),
    [1_100, 1_300, 1_700],
  )
  // The second server completes work once, in time.
  assert.deepEqual(
    leavings(700, now => (now < 250 ? Number.NEGATIVE_INFINITY : 250)),
    [100, 350, 550],
  )
})

test('a server that was just reached is not left for the silence of the last one', () => {
  let switches = 0
  const server = new StalledServer({ switchServer: () => switches++ }, 3_000, 0)
  server.noteNewServer(2_900)
  server.leave(5_800, 0)
  assert.equal(switches, 0)
  server.leave(5_900, 0)
  assert.equal(switches, 1)
})
