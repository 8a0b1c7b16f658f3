/** A member of a retired cluster closes its connection while its shards still reply. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { limits } from '#actors/limits/limits.ts'
import { Requests } from '#cluster/requests/requests.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { connectionTo, serverFor } from '#test/support/nats/nats-fixture.ts'

test('replies do not throw at any moment of a drain', async t => {
  const nc = await connectionTo(t, (await serverFor(t)).url)
  const requests = new Requests({ nc, replyPrefix: 'perdure.r.me', clock: new SystemClock(), limits })
  t.after(() => requests.close())
  const drained = nc.drain()
  for (; !nc.isClosed(); await turn())
    for (const token of ['alone', '+grouped'])
      assert.doesNotThrow(() => requests.sendReply(`perdure.r.other.${token}`, new Uint8Array(1)))
  await drained
})
