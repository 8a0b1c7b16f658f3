/** A member that stops leaves no timer of a bucket's watch behind, which would keep its process alive. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BucketView } from '#cluster/members/bucket-view.js'
import { SystemClock } from '#runtime/core/util/system-clock.js'
import { connectionTo, serverFor } from '#test/support/nats/nats-fixture.js'

test('a view that is closed while its watch opens leaves no interval running', async t => {
  const nc = await connectionTo(t, (await serverFor(t)).url)
  const [set, clear] = [t.mock.method(globalThis, 'setInterval'), t.mock.method(globalThis, 'clearInterval')]
  const listeners = { decode: () => 1, onChange() {}, onWarning() {} }
  const view = new BucketView({
    nc,
    bucket: 'b',
    replicas: 1,
    clock: new SystemClock(),
    checkMs: 1_000,
    ...listeners,
  })
  let stopped: Promise<void> | undefined
  const request = nc.request.bind(nc)
  t.mock.method(nc, 'request', async (...args: Parameters<typeof request>) => {
    const reply = await request(...args)
    if (args[0].includes('CONSUMER.CREATE')) stopped = Promise.resolve(view.close()).then(() => nc.drain())
    return reply
  })
  await view.open().catch(() => {})
  assert.ok(stopped !== undefined)
  await stopped
  const cleared = clear.mock.calls.map(call => call.arguments[0])
  const running = set.mock.calls.map(call => call.result).filter(timer => !cleared.includes(timer))
  for (const timer of running) clearInterval(timer)
  assert.equal(running.length, 0)
})
