/** The example of `examples/agents`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTestRuntime } from 'perdure/testing'
import { callsTools, modelAt, says, startModelServer } from '../../examples/agents/model-server.js'
import { refunds } from '../../examples/agents/refunds.js'

test('refunds: a large refund waits for approval', async () => {
  const find = callsTools(['findOrder', { id: 'o-1' }])
  const small = callsTools(['refund', { id: 'o-1', amount: 20 }])
  const large = callsTools(['refund', { id: 'o-1', amount: 80 }])
  await using server = await startModelServer([find, small, large, says('Refunded')])
  const refunded: number[] = []
  const shop = {
    find: async () => ({ total: 100 }),
    refund: async (_: string, amount: number) => `refunded ${refunded.push(amount)}`,
  }
  const definition = refunds(modelAt(server.url), shop)
  await using runtime = await createTestRuntime({ actors: [definition] })
  const actor = runtime.actor(definition, 'a')
  await actor.start({ prompt: 'My tea never came' })
  await actor.waitFor('#waiting')
  assert.deepEqual(refunded, [20])
  const [call] = (await actor.getSnapshot())!.context.waiting
  await actor.send({ type: 'TOOL_APPROVAL', toolCallId: call!.toolCallId, approved: true, by: 'ann' })
  await runtime.advance(0)
  assert.equal((await actor.output()).text, 'Refunded')
  assert.deepEqual(refunded, [20, 80])
})
