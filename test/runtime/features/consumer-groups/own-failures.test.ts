import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { GroupState } from '#runtime/features/consumer-groups/group-state.ts'
import { OwnFailures } from '#runtime/features/consumer-groups/own-failures.ts'

test('a consumer gives others a head start only while the last failure of a pending event is its own', () => {
  const failures = new OwnFailures()
  const event = { offset: '5.1', actor: 1 }
  const waitsAfter = (count: number) => failures.headStartMs({ ...event, failures: count }) > 0
  failures.note(event)
  failures.follow({ pending: [event] } as unknown as GroupState)
  assert.deepEqual([waitsAfter(1), waitsAfter(2)], [true, false])
  failures.follow({ pending: [] } as unknown as GroupState)
  assert.equal(waitsAfter(1), false)
})
