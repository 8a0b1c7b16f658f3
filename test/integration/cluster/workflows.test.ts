/** Runs the contract tests of workflows in a cluster, and calls a workflow through the wire protocol. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { connect } from '@nats-io/transport-node'
import { defineWorkflow } from '#runtime/index.ts'
import { type NatsServer, startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { workflowContract } from '#test/contracts/workflow.contract.ts'
import { clusterFixture } from '#test/support/cluster-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { requested } from '#test/support/public-wire.ts'
import { memberLimits } from '#test/support/timeouts.ts'

let server: NatsServer
before(async () => {
  server = await startNatsServer()
})
after(() => server.stop())

workflowContract(
  'in a cluster',
  clusterFixture(() => server.url),
)

test('a client of the wire protocol calls and cancels a workflow', async t => {
  const adder = defineWorkflow({
    type: 'adder',
    version: '1',
    types: { events: {} as { type: 'ADD'; n: number } },
    *run({ receive, reply, sleep }, base: number) {
      for (;;) {
        const event = yield* receive('ADD')
        yield* sleep(1)
        reply(event, base + event.n)
      }
    },
  })
  const { path, remove } = temporaryDirectory()
  const cluster = { servers: server.url, name: 'calls', shards: 1 }
  const runtime = await startRuntime({
    actors: [adder],
    path,
    cluster,
    limits: memberLimits,
    control: false,
  })
  const nc = await connect({ servers: server.url })
  t.after(() => Promise.all([nc.close(), runtime.stop()]).finally(remove))
  const ask = async (body: object, headers = {}) =>
    (await requested(nc, 'calls.ask.adder.a', body, headers)).body
  const call = { type: '$call', event: { type: 'ADD', n: 2 }, start: { input: 40 } }
  for (const duplicate of [false, true]) {
    const response = await ask(call, { 'Perdure-Command-Id': 'c' })
    assert.deepEqual([response.reply, response.duplicate], [42, duplicate])
  }
  assert.match(JSON.stringify(await ask(call, { 'Perdure-Until': 'done' })), /no Perdure-Until/)
  assert.match(JSON.stringify(await ask({ ...call, start: 40 })), /expected \{ input \}/)
  const { ok, durability, handled, created, snapshot } = await ask({ type: '$cancel', reason: 'a test' })
  assert.deepEqual([ok, durability, handled, created, snapshot], [true, 'replicated', true, false, undefined])
  assert.match(JSON.stringify(await ask(call)), /has ended without replying/)
})
