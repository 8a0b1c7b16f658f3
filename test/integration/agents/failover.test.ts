/** An answer's stream in a cluster of three members, whose owner is killed in the middle. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { assign } from '#cluster/members/assignment.ts'
import { callsTools, modelAt, says, startModelServer } from '#examples/agents/model-server.ts'
import { refunds } from '#examples/agents/refunds.ts'
import { chatMessages, chatResponse } from '#machines/agent/index.ts'
import { asJson } from '#machines/agent/messages.ts'
import { connect } from '#runtime/index.ts'
import { withCluster } from '#runtime/tools/cli/sources/source.ts'
import { haltAfter, SHOW_ALL } from '#test/support/agent-fixture.ts'
import { ChatPage } from '#test/support/chat-page.ts'
import { ChildMembers } from '#test/support/child-members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const MEMBERS = ['a', 'b', 'c']
const PROGRAM = new URL('../../support/chat-member.ts', import.meta.url)

test('a page gets one complete answer through its one request, and no recorded call is repeated', async t => {
  const halt = haltAfter(2)
  let owner = ''
  await using model = await startModelServer(({ model: member, messages }) => {
    owner = member
    return messages.at(-1)?.role === 'tool'
      ? says(`${member} has refunded your order.`, halt)
      : callsTools(['refund', { id: 'o-1', amount: 20 }])
  })
  const members = new ChildMembers(t, PROGRAM)
  const { directory } = members
  const { url: servers } = await serverFor(t)
  const cluster = { servers, name: 'perdure', shards: 3 }
  await Promise.all(
    MEMBERS.map(member =>
      members.start(member, { directory, modelUrl: model.url, cluster: { ...cluster, member } }),
    ),
  )
  const settled = assign(
    MEMBERS.map(id => ({ id })),
    cluster.shards,
  )
  await withCluster({ nats: servers }, one =>
    until(
      async () =>
        (await one.tables()).shards.every(row => row.owner === settled[row.shard]!.owner) || undefined,
    ),
  )
  const support = refunds(modelAt(model.url), {} as never)
  await using client = await connect({ actors: [support], servers, limits: testLimits })
  const chat = client.actor(support, 'c')
  const serve = (request: Request) => chatResponse(chat, request, SHOW_ALL)
  const refunded = () => readFileSync(join(directory, 'refunds'), 'utf8')
  const begun = () => `Refund o-1 | [output-available]${owner} has`

  const page = new ChatPage(serve)
  const sent = page.sendMessage({ text: 'Refund o-1' })
  await until(() => page.text === begun() || undefined)
  const [killed, before] = [owner, refunded()]
  await members.end(killed, 'SIGKILL')
  // This one is opened while the shard has no owner.
  const late = new ChatPage(serve, { messages: page.messages.slice(0, 1) })
  const resumed = late.resumeStream()
  await until(
    () => (owner !== killed && page.text === begun() && late.text === begun()) || undefined,
    () => `${page.text} ${page.error}\n${late.text} ${late.error}`,
  )
  halt.resume()
  await Promise.all([sent, resumed])

  assert.equal(page.text, `${begun()} refunded your order.`)
  assert.deepEqual([page.status, page.requests, late.requests], ['ready', ['POST 200'], ['GET 200']])
  const stored = await chatMessages(chat)
  assert.deepEqual(asJson([page.messages, late.messages]), [stored, stored])
  assert.equal(refunded(), before)
})
