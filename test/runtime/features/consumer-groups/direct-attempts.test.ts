/** The attempts that a local consumer makes before its group knows of their events. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { DeliveryDeps } from '#runtime/features/consumer-groups/delivery.ts'
import { DirectAttempts } from '#runtime/features/consumer-groups/direct-attempts.ts'
import type { UnreportedLog } from '#runtime/features/consumer-groups/event-buffer.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { newsroom } from '#test/support/newsroom.ts'
import { untilEqual } from '#test/support/until.ts'

test('the attempts of a shard are given up only once none of its handlers is running', async t => {
  const runtime = new VirtualTimeRuntime({ actors: [newsroom] })
  t.after(() => runtime.stop())
  let finish = () => {}
  const handler = () => new Promise<void>(resolve => (finish = resolve))
  const deps = { service: runtime.engine.service, name: 'readers', policy: { attemptMs: 60_000 }, handler }
  const attempts = new DirectAttempts(deps as unknown as DeliveryDeps, () => {})
  const offset = '1.1:0'
  const logged = { offset, address: 'newsroom/a', seq: 1, at: 0, event: { type: 'story' } }
  const log: UnreportedLog = {
    shard: 0,
    to: offset,
    events: [{ offset, actor: 1, logged, course: 'kept' }],
    isFull: false,
  }
  attempts.begin(log, () => true, 1)
  attempts.giveUp(log)
  // The claim stays, so no other consumer gets the event while this handler runs.
  assert.deepEqual([...attempts.shards()], [0])
  finish()
  await untilEqual(() => attempts.running, 0)
  attempts.giveUp(log)
  assert.deepEqual([[...attempts.shards()], log.events[0]!.course], [[], 'group'])
})
