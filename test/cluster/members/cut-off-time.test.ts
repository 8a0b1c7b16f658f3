/** When a member without its main connection stops renewing its lease. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import { CutOffTime } from '#cluster/members/cut-off-time.ts'

/** A member that has just lost its main connection. `beat` sends a heartbeat each second. */
function cutOffMember(memberAwayMsMax = limits.memberAwayMsMax) {
  const time = new CutOffTime({ ...limits, memberAwayMsMax }, 1_000)
  let now = 0
  time.noteHeartbeat(true, now)
  time.noteMainConnection(false, now)
  const beat = (count: number, { succeeds = true, everyMs = 1_000 } = {}) => {
    for (let done = 0; done < count; done++) {
      now += everyMs
      time.noteHeartbeat(succeeds, now)
    }
    return time.isTooLong
  }
  return { beat, reconnect: () => time.noteMainConnection(true, now) }
}

test('the limit is memberAwayMsMax, but at least the time of two dials', () => {
  for (const [memberAwayMsMax, seconds] of [
    [4_000, 10],
    [30_000, 30],
  ] as const) {
    const { beat } = cutOffMember(memberAwayMsMax)
    assert.deepEqual([beat(seconds - 1), beat(1)], [false, true])
  }
})

test('an outage of all servers does not count', () => {
  const { beat } = cutOffMember()
  assert.deepEqual([beat(600, { succeeds: false }), beat(10), beat(1)], [false, false, true])
})

test('the time for which the process was frozen does not count', () => {
  assert.equal(cutOffMember().beat(1, { everyMs: 60_000 }), false)
})

test('a member that is connected again renews its lease', () => {
  const { beat, reconnect } = cutOffMember()
  assert.equal(beat(10), true)
  reconnect()
  assert.deepEqual([beat(0), beat(60)], [false, false])
})
