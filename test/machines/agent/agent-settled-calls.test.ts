/** What an operator can do with the calls of an agent. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tool } from 'ai'
import { z } from 'zod'
import { callsTools, says, status } from '#examples/agents/model-server.ts'
import { agentFixture } from '#test/support/agent-fixture.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'
import { until } from '#test/support/until.ts'

const reason = 'by hand'

test('a model call can only be failed', async () => {
  await using w = await agentFixture([status(503)], () => ({}), { logger: listeningLogger() })
  await w.actor.send({ type: 'MESSAGE', message: 'Hello' })
  const { id } = await until(async () => (await w.actor.pending()).find(({ state }) => state === 'waiting'))
  for (const as of ['done', 'sameKey', 'newKey'] as const)
    await assert.rejects(w.actor.settle(id, { as, reason }), /can only be failed/)
  await w.actor.settle(id, { as: 'failed', reason })
  assert.match(JSON.stringify((await w.actor.waitFor('idle')).context.error), /by hand/)
})

test("the model gets the result of a settled tool call as the tool's output", async () => {
  let calls = 0
  const refund = tool({ inputSchema: z.object({}), execute: () => new Promise<string>(() => calls++) })
  await using w = await agentFixture([callsTools(['refund', {}]), says('Done.')], () => ({
    tools: { refund },
  }))
  await w.actor.send({ type: 'MESSAGE', message: 'Refund it' })
  await until(() => calls || undefined)
  await w.actor.quarantine(reason)
  await w.runtime.crash()
  await w.actor.settle((await w.actor.pending())[0]!.id, { as: 'done', reason, result: 'refunded' })
  await w.actor.release()
  await w.actor.waitFor('idle')
  assert.deepEqual([w.server.prompts[1]!.at(-1)!.content, calls], ['refunded', 1])
})
