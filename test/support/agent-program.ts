/** A support conversation, and a coder with a sub-agent. Their models and tools are paths of the test's server. */
import { isLoopFinished, tool } from 'ai'
import { z } from 'zod'
import { modelAt } from '#examples/agents/model-server.ts'
import { refunds } from '#examples/agents/refunds.ts'
import { defineAgent } from '#machines/agent/index.ts'
import { createRuntime } from '#runtime/index.ts'

export function agentsAt(url: string) {
  const post = async (path: string, key: string) =>
    (await fetch(url + path, { method: 'POST', body: JSON.stringify(key) })).text()
  const support = refunds(modelAt(`${url}/support`), {
    find: async () => ({ total: 80 }),
    refund: (_, __, key) => post('/refund', key),
  })
  const run = tool({ inputSchema: z.object({}), execute: (_, { toolCallId }) => post('/run', toolCallId) })
  const coder = defineAgent({
    type: 'coder',
    version: '1',
    model: modelAt(`${url}/coder`),
    stopWhen: isLoopFinished(),
    tools: { research: tool({ inputSchema: z.object({ prompt: z.string() }) }) },
    actors: {
      research: defineAgent({ type: 'researcher', model: modelAt(`${url}/researcher`), tools: { run } }),
    },
  })
  return [support, coder] as const
}

if (process.argv[1] === import.meta.filename) {
  const [path = '', url = ''] = process.argv.slice(2)
  await createRuntime({ actors: agentsAt(url), path })
  console.log('ready')
}
