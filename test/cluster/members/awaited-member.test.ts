/** What begins and ends the wait for a restarting member. test/integration/cluster/restart-wait.test.ts has real members. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limitsWith } from '#actors/limits/limits.ts'
import { assign } from '#cluster/members/assignment.ts'
import { AwaitedMember } from '#cluster/members/awaited-member.ts'
import type { LiveMember } from '#cluster/members/failure-detector.ts'
import { VirtualClock } from '#runtime/tools/testing/virtual-clock.ts'

function live(id: string, about: object = {}, session = `${id}-1`): LiveMember {
  const record = { id, weight: 1, ...about }
  return { record, session, isEligible: !('draining' in about || 'skewed' in about) } as LiveMember
}

const [a, b, c] = [live('a'), live('b'), live('c')]
const restarting = (id: string) => live(id, { draining: true, restarting: true })
const assigned = (members: readonly LiveMember[]) =>
  assign(
    members.map(({ record }) => record),
    8,
  )

function after(views: readonly LiveMember[][], limits = {}) {
  const clock = new VirtualClock(0)
  const advance = (ms: number) => {
    const until = clock.now() + ms
    while (clock.ring(until));
    clock.moveTo(until)
  }
  const calls: string[] = []
  const awaited = new AwaitedMember({
    clock,
    limits: limitsWith({ memberRestartMsMax: 120_000, ...limits }),
    assign: assigned,
    onChange: () => calls.push('change'),
    onWarning: message => calls.push(message),
  })
  for (const members of views) awaited.follow(members)
  return { awaited, advance, calls }
}

const WAITING = [
  [a, b, c],
  [a, b, restarting('c')],
  [a, b],
]

test('an announced restart is awaited until the limit has passed', () => {
  const { awaited, advance, calls } = after([...WAITING, [live('a', { localGroups: ['g'] }), b]])
  advance(119_999)
  assert.deepEqual([awaited.wait?.member, awaited.wait?.before, calls], ['c', assigned([a, b, c]), []])
  advance(1)
  assert.deepEqual([awaited.wait, awaited.isReturnExpected], [undefined, false])
  assert.match(calls.join(), /^member c has not returned within 120000 ms .*,change$/)
})

test('a return ends the wait, and the next restart gets its whole time', () => {
  const { awaited, advance, calls } = after(WAITING)
  const back = live('c', {}, 'c-2')
  advance(100_000)
  awaited.follow([a, b, back])
  assert.deepEqual([awaited.wait, awaited.isReturnExpected], [undefined, false])
  awaited.follow([a, restarting('b'), back])
  advance(100_000)
  assert.deepEqual([awaited.wait?.member, calls], ['b', []])
})

for (const [what, views] of Object.entries({
  'a crash': [[a, b]],
  'a drain': [
    [a, b, live('c', { draining: true })],
    [a, b],
  ],
  'the stop of a drained member': [
    [a, b, live('c', { draining: true })],
    [a, b, restarting('c')],
  ],
  'a restart that is seen together with a crash': [[a, restarting('c')]],
  'a second restart': [...WAITING, [a, restarting('b')], [a, restarting('b')], [a]],
}))
  test(`${what} begins no wait`, () => assert.equal(after([[a, b, c], ...views]).awaited.wait, undefined))

test('the limit 0 begins no wait', () => {
  const { awaited } = after(WAITING, { memberRestartMsMax: 0 })
  assert.deepEqual([awaited.wait, awaited.isReturnExpected], [undefined, false])
})

for (const [what, members] of Object.entries({
  'a join': [a, b, live('d')],
  'a crash': [a],
  'a drain': [a, live('b', { draining: true })],
  'a lost lease': [a, live('b', {}, 'b-2')],
  'a wrong clock': [a, live('b', { skewed: true })],
  'a missing permission': [a, live('b', { weight: 0 })],
}))
  test(`${what} of another member ends the wait, but the return is still expected`, () => {
    const { awaited, advance, calls } = after([...WAITING, members])
    assert.deepEqual([awaited.wait, awaited.isReturnExpected], [undefined, true])
    advance(120_000)
    assert.deepEqual([awaited.isReturnExpected, calls], [false, ['change']])
  })
