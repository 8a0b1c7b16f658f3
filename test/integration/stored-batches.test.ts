import assert from 'node:assert/strict'
import { test } from 'node:test'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { createRuntime, defineStore } from '#runtime/index.ts'
import { clockFrom, unpack } from '#test/released/archives.ts'
import { gate } from '#test/support/engine-fixture.ts'
import { testLimits } from '#test/support/timeouts.ts'

// The archive is a data directory with 210 counters and two batches. One has ended; the other is in its second page.
test('batches that were stored in format 4 end, and their histories replay', async t => {
  const path = unpack(t, 'formats/batches-format-4.tar.gz')
  const changed = gate()
  // The second page waits until one of its actors has left the query.
  const validate = (value: unknown) => changed.opened.then(() => ({ value }))
  const counter = defineStore({
    type: 'counter',
    version: '1',
    schemas: { events: { ADD: { '~standard': { version: 1, vendor: 'test', validate } } } } as never,
    store: { context: { count: 0 }, on: { ADD: ({ count }: { count: number }) => ({ count: count + 1 }) } },
  })
  await using runtime = (await createRuntime({
    actors: [counter],
    path,
    limits: testLimits,
    ...clockFrom('2026-12-28'),
  })) as EmbeddedRuntime
  const ended = await runtime.batch('ended', counter, { version: '0' }, { terminate: 'none' })
  assert.deepEqual(await ended.output(), { matched: 0, applied: 0, skipped: 0, failed: 0 })
  await runtime.actor(counter, 'c299').terminate('by hand')
  changed.open()
  const running = await runtime.batch('running', counter, {}, { send: { type: 'ADD' } })
  assert.deepEqual(await running.output(), { matched: 210, applied: 209, skipped: 1, failed: 0 })
  for (const key of ['c100', 'c250', 'c309'])
    assert.equal((await runtime.actor(counter, key).getSnapshot())?.context.count, 1)
  const { shard, bindings, service } = runtime
  assert.deepEqual(verifyJournal(shard.journal, bindings, service.limits).differences, [])
})
