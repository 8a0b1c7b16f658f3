/** Tools use the ids of their calls as idempotency keys. Test runtimes repeat positions and keys, as a restore does. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tool } from 'ai'
import { z } from 'zod'
import { callsTools, says } from '#examples/agents/model-server.ts'
import { agentFixture } from '#test/support/agent-fixture.ts'

async function idOfCall(prompt: string, input: object, stream: boolean): Promise<string> {
  let id = ''
  const pay = tool({
    inputSchema: z.object({ to: z.string(), cents: z.number() }),
    execute: (_, { toolCallId }) => {
      id = toolCallId
    },
  })
  await using fixture = await agentFixture([callsTools(['pay', input]), says('done')], () => ({
    tools: { pay },
    stream,
  }))
  await fixture.actor.start({ prompt })
  await fixture.actor.output()
  assert.match(id, /^call_/)
  return id
}

test('a model call that runs again gives a tool the same id only for the same input', async () => {
  const ann = await idOfCall('Pay', { to: 'ann', cents: 100 }, false)
  assert.equal(await idOfCall('Pay', { cents: 100, to: 'ann' }, false), ann)
  assert.notEqual(await idOfCall('Pay', { to: 'bob', cents: 5 }, false), ann)
})

test('a streamed tool call gets another id after another prompt', async () => {
  const ann = await idOfCall('Pay Ann', { to: 'ann', cents: 100 }, true)
  assert.equal(await idOfCall('Pay Ann', { to: 'ann', cents: 100 }, true), ann)
  assert.notEqual(await idOfCall('Pay Bob', { to: 'bob', cents: 5 }, true), ann)
})
