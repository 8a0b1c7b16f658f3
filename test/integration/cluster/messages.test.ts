/** Asks between shards. The ledger has their messages and queued calls. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type AnyEventObject, fromPromise } from 'xstate'
import { tagged } from '#machines/invoke/source-tag.ts'
import { defineWorkflow } from '#runtime/index.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { runningMember } from '#test/support/running-member.ts'
import { ended, until } from '#test/support/until.ts'
import { creditOf, wallet } from '#test/support/wallets.ts'

/** An `asks` whose default timeout is over before any other shard can answer. */
function overdueAsk(actorType: string) {
  const source = { kind: 'ask', actorType, selector: 'cents', timeoutMs: 1, hasDefaultTimeout: true } as const
  return tagged(
    fromPromise<number, object>(async () => 0),
    source,
    source,
  )
}

const broken = defineWorkflow({
  type: 'broken',
  types: { events: {} as AnyEventObject },
  create: () => undefined,
  selectors: { cents: () => 0 },
  *run({ receive }) {
    yield* receive('CREDIT')
    throw new TypeError('a bug')
  },
})

const payroll = defineWorkflow({
  type: 'payroll',
  actors: { healthy: overdueAsk('wallet'), suspended: overdueAsk('broken') },
  *run(tools, name: 'healthy' | 'suspended') {
    const results = yield* tools.allSettled(
      Array.from({ length: 20 }, (_, n) => tools[name](creditOf(`k-${n}`, 5))),
    )
    return [...new Set(results.map(result => Object(result).value ?? Object(result).reason.code))]
  },
})

test('an overdue ask gets its answer from another shard, and waits while its actor is suspended', async t => {
  const { url } = await serverFor(t)
  const member = await runningMember(t, [wallet, broken, payroll], { servers: url, name: 'asks', shards: 3 })
  for (const name of ['suspended', 'healthy'] as const) await member.actor(payroll, name).start(name)
  assert.deepEqual(await ended(member.actor(payroll, 'healthy').output()), [5])
  // An ask that had timed out meanwhile would have the code `Timeout`.
  for (let n = 0; n < 20; n++) await until(() => member.actor(broken, `k-${n}`).terminate('no fix will come'))
  assert.deepEqual(await ended(member.actor(payroll, 'suspended').output()), ['NotHandled'])
  await member.stop()
})
