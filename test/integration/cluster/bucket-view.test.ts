/** The watch behind a member's copy of a bucket. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { Clock } from '#actors/ports/clock.ts'
import { BucketView } from '#cluster/members/bucket-view.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { VirtualClock } from '#runtime/tools/testing/virtual-clock.ts'
import { connectionTo, managerOf, serverFor } from '#test/support/nats/nats-fixture.ts'
import { NEVER_MS } from '#test/support/timeouts.ts'
import { until, untilEqual } from '#test/support/until.ts'

async function viewOn(t: TestContext, clock: Clock = new SystemClock(), checkMs = NEVER_MS) {
  const nc = await connectionTo(t, (await serverFor(t)).url)
  const listeners = { decode: () => 1, onChange() {}, onWarning() {} }
  const view = new BucketView({ nc, bucket: 'b', replicas: 1, clock, checkMs, ...listeners })
  t.after(() => view.close())
  const { consumers } = await managerOf(nc)
  return { nc, view, listConsumers: () => consumers.list('KV_b').next() }
}

test('a view that is closed while its watch opens leaves no consumer', async t => {
  const { nc, view, listConsumers } = await viewOn(t)
  let creations = 0
  const request = nc.request.bind(nc)
  t.mock.method(nc, 'request', async (...args: Parameters<typeof request>) => {
    const reply = await request(...args)
    if (args[0].includes('CONSUMER.CREATE') && ++creations === 1) view.close()
    return reply
  })
  await view.open()
  assert.equal(creations, 1)
  await untilEqual(listConsumers, [])
})

test('a consumer is deleted although the reply to its creation was lost', async t => {
  const { nc, view, listConsumers } = await viewOn(t)
  const request = nc.request.bind(nc)
  t.mock.method(nc, 'request', async (...args: Parameters<typeof request>) => {
    const reply = await request(...args)
    if (args[0].includes('CONSUMER.CREATE')) throw new Error('the reply was lost')
    return reply
  })
  await assert.rejects(view.open(), /the reply was lost/)
  await untilEqual(listConsumers, [])
})

test('a watch that has missed an entry is replaced without waiting for the next check', async t => {
  const { nc, view, listConsumers } = await viewOn(t)
  const subscribe = nc.subscribe.bind(nc)
  let isLosing = true
  t.mock.method(nc, 'subscribe', (...[subject, options]: Parameters<typeof subscribe>) =>
    subscribe(subject, {
      callback: (error, message) => {
        if (isLosing && message.subject === '$KV.b.missed') isLosing = false
        else options?.callback?.(error, message)
      },
    }),
  )
  await view.open()
  await view.kv.put('missed', '')
  await view.kv.put('next', '')
  await until(() => view.entries.get('next'))
  assert.ok(!isLosing && view.entries.has('missed'))
  await untilEqual(async () => (await listConsumers()).length, 1)
})

test('a watch is checked only once it has delivered nothing for longer than the interval', async t => {
  const clock = new VirtualClock(0)
  const { nc, view, listConsumers } = await viewOn(t, clock, 1_000)
  await view.open()
  for (const ms of [900, 1_800, 2_700]) {
    assert.ok(!clock.ring(ms), `no check is due by ${ms} ms`)
    clock.moveTo(ms)
    await view.kv.put(`at-${ms}`, '')
    await until(() => view.entries.get(`at-${ms}`))
  }
  const [consumer] = await listConsumers()
  await (await managerOf(nc)).consumers.delete('KV_b', consumer!.name)
  await view.kv.put('unseen', '')
  // One check finds the watch behind, and the next replaces it.
  await until(() => {
    clock.ring(2_700 + 1_400)
    return view.entries.get('unseen')
  })
})

test('the first watch gives a slow server as much time as other requests to a bucket', async t => {
  const { nc, view } = await viewOn(t)
  const { mock } = t.mock.method(nc, 'request')
  await view.open()
  const creation = mock.calls.find(call => call.arguments[0].includes('CONSUMER.CREATE'))
  assert.equal(creation?.arguments[2]?.timeout, 5_000)
})
