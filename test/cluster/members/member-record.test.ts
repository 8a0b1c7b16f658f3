/** Parsing of records in the members bucket, and comparison of member sessions. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { beganBy, readMember, sessionOf } from '#cluster/members/member-record.ts'

const bytes = (text: string): Buffer => Buffer.from(text)

test('beganBy compares a session only with revisions of its own bucket', () => {
  const life = sessionOf('2026-01-01T00:00:00.123456789Z', 12)
  assert.equal(beganBy(life, '2026-01-01T00:00:00.123456789Z', 12), true)
  assert.equal(beganBy(life, '2026-01-01T00:00:00.123456789Z', 11), false)
  assert.equal(beganBy(life, '2026-01-01T00:00:00.123456780Z', 99), false)
})

test("a value that is not a heartbeat of the key's member is ignored", () => {
  assert.equal(readMember('a', bytes('{"id":"a","clock":5}'))?.clock, 5)
  assert.equal(readMember('b', bytes('{"id":"a","clock":5}')), undefined)
  assert.equal(readMember('a', bytes('{"id":"a"}')), undefined)
  assert.equal(readMember('a', bytes('')), undefined)
  assert.equal(readMember('a', bytes('null')), undefined)
  assert.equal(readMember('a', bytes('[')), undefined)
})
