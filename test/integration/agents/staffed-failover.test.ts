/** The example's chat with staff in a cluster of two members, whose owner is killed after a steering message. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { assign } from '#cluster/members/assignment.ts'
import { defineSupport, PUBLIC_TOOLS } from '#examples/agents/chat/actors.ts'
import { callsTools, hangs, modelAt, reasons, says, startModelServer } from '#examples/agents/model-server.ts'
import { connect } from '#runtime/index.ts'
import { withCluster } from '#runtime/tools/cli/sources/source.ts'
import { routeOf, staffReply, written } from '#test/support/chat-route.ts'
import { ChildMembers } from '#test/support/child-members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const MEMBERS = ['a', 'b']
const PROGRAM = new URL('../../support/staffed-chat-member.ts', import.meta.url)
const VIEW = { publicTools: PUBLIC_TOOLS }

async function startSettledCluster(t: TestContext, modelUrl: string) {
  const members = new ChildMembers(t, PROGRAM)
  const { directory } = members
  const { url: servers } = await serverFor(t)
  const cluster = { servers, name: 'perdure', shards: 2 }
  await Promise.all(
    MEMBERS.map(member => members.start(member, { directory, modelUrl, cluster: { ...cluster, member } })),
  )
  const settled = assign(
    MEMBERS.map(id => ({ id })),
    cluster.shards,
  )
  await withCluster({ nats: servers }, source =>
    until(
      async () =>
        (await source.tables()).shards.every(row => row.owner === settled[row.shard]!.owner) || undefined,
    ),
  )
  return { members, servers }
}

test('after the kill, only the corrected order is refunded, once, and the staff take over', async t => {
  const refundOf = (id: string) => reasons('This may be fraud.', callsTools(['refund', { id, amount: 80 }]))
  await using model = await startModelServer([
    hangs,
    refundOf('o-1'),
    callsTools(['checkRisk', { id: 'o-2' }]),
    refundOf('o-2'),
    says('Refunded.'),
  ])
  const { members, servers } = await startSettledCluster(t, model.url)
  const support = defineSupport(modelAt(model.url), () => assert.fail('a client runs no tool'))
  await using client = await connect({ actors: [support], servers, limits: testLimits })
  const chat = client.actor(support, 'c')
  const route = routeOf(chat, { ...VIEW, mode: 'steer' })
  const streams: Promise<string>[] = []
  const write = async (id: string, text: string) =>
    streams.push((await route.post({ messages: [written(id, text)] })).text())

  await write('m1', 'Refund o-1')
  const owner = (await until(() => model.requests[0])).body.model
  await write('m2', 'I mean o-2')
  await members.end(owner, 'SIGKILL')
  const { toolCallId, input } = (await chat.waitFor('#waiting')).context.waiting[0]!
  assert.deepEqual(input, { id: 'o-2', amount: 80 })
  await write('m3', 'Thanks!')
  const refused = [
    await route.stop(),
    await route.post({ messages: [written('m2', 'Refund 900')], messageId: 'm2' }),
    await route.post({ messages: [written('m2', 'I mean o-2')], trigger: 'regenerate-message' }),
  ]
  assert.deepEqual(
    refused.map(response => response.status),
    [409, 409, 409],
  )
  assert.equal((await chat.ask({ type: 'TOOL_APPROVAL', toolCallId, approved: true })).handled, true)
  const received = await Promise.all(streams)
  await chat.ask(staffReply('reply', 'This is Ann.'))
  await (
    await routeOf(chat, { ...VIEW, mode: 'append' }).post({ messages: [written('m4', 'Hello Ann')] })
  ).text()
  // This edit removes nothing of the staff's, so the check of its state passes in a cluster too.
  await (
    await routeOf(chat, { ...VIEW, mode: 'append' }).post({
      messages: [written('m4', 'Hi Ann')],
      messageId: 'm4',
    })
  ).text()
  await chat.waitFor('idle')

  assert.equal(
    await route.transcript(),
    'Refund o-1 | [output-denied] | I mean o-2 | [output-available][output-available] | Thanks! | Refunded. | This is Ann. | Hi Ann',
  )
  assert.equal(readFileSync(join(members.directory, 'refunds'), 'utf8'), 'o-2\n')
  assert.match(received[2]!, /Refunded\./)
  assert.doesNotMatch(received.join() + JSON.stringify(await route.stored()), /fraud|riskScore/)
  assert.deepEqual(
    model.requests.map(request => request.body.model === owner),
    [true, false, false, false, false],
  )
})
