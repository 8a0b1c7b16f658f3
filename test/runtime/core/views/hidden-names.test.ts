import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Description } from '#actors/contract/views.ts'
import { HiddenNames } from '#runtime/core/views/hidden-names.ts'
import { VirtualClock } from '#runtime/tools/testing/virtual-clock.ts'

const away = { describe: () => Promise.reject(new Error('shard 0 has no owner')) }

test("until the runtime's list is known, only 'system' and 'doctor' are served", async () => {
  const hidden = new HiddenNames(['pin'], new VirtualClock(0))
  await assert.rejects(hidden.refresh(away, 'get'), /no owner/)
  await hidden.refresh(away, 'system')
  await hidden.refresh(away, 'doctor')
  await hidden.refresh({ describe: async () => ({ redact: ['card'] }) as unknown as Description }, 'get')
  assert.deepEqual([...hidden.all], ['pin', 'card'])
})

test('a known list outlasts an outage, and a read that hangs delays requests only once', async t => {
  const clock = new VirtualClock(0)
  const hidden = new HiddenNames([], clock)
  hidden.add({ redact: ['card'] })
  clock.moveTo(2_000)
  await hidden.refresh(away, 'get')

  const describe = t.mock.fn(() => new Promise<never>(() => {}))
  const waiting = hidden.refresh({ describe }, 'get')
  clock.ring(3_000)
  await waiting
  await hidden.refresh({ describe }, 'get')
  assert.equal(describe.mock.callCount(), 1)
  assert.deepEqual([...hidden.all], ['card'])
})
