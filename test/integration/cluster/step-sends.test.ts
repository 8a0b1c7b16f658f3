/** What steps and their custom actions send reaches other shards. A step that sends more than one atomic batch of the log can hold fails. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { type NatsServer, startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { runningMember } from '#test/support/running-member.ts'
import { senderWith } from '#test/support/sending-actions.ts'
import { talker } from '#test/support/talker.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'

const SHARDS = 4
const BYTES = 500_000

let server: NatsServer
before(async () => {
  server = await startNatsServer()
})
after(() => server.stop())

test('a step that sends or emits more than 64 MiB fails', async t => {
  const member = await runningMember(t, [talker], { servers: server.url, shards: SHARDS })
  const one = member.actor(talker, 'one')
  for (const type of ['SEND', 'EMIT'] as const)
    await assert.rejects(one.ask({ type, times: 150, bytes: BYTES }, { timeoutMs: TIMEOUT_MS }), {
      code: 'StepFailed',
      message: /all that one step sends and emits/,
    })
  // Messages that just fit are delivered, also to other shards.
  const times = 15
  const reply = await one.ask({ type: 'SEND', times, bytes: BYTES }, { timeoutMs: TIMEOUT_MS })
  assert.equal(reply.snapshot.context.said, 1)
  for (let to = 0; to < times; to++)
    await member
      .actor(talker, `t-${to}`)
      .waitFor(({ context }) => context.heard === 1, { timeoutMs: TIMEOUT_MS })
  assert.deepEqual([...member.broken], [])
})

test('a custom action sends to actors of other shards', async t => {
  const sender = senderWith()
  const own = await startNatsServer()
  const member = await runningMember(t, [sender], { servers: own.url, shards: SHARDS })
  t.after(() => own.stop())
  const keys = [...'abcdefgh']
  for (const key of keys) await member.actor(sender, key).start(undefined)
  await member.actor(sender, 'a').ask({ type: 'OTHERS', keys }, { timeoutMs: TIMEOUT_MS })
  for (const key of keys)
    await member
      .actor(sender, key)
      .waitFor(({ context }) => context.heard.join() === 'other', { timeoutMs: TIMEOUT_MS })
})
