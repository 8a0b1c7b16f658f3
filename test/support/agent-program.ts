/** A process with one agent whose tool works at the server of the test. Prints the agent's answer. */
import { tool } from 'ai'
import { z } from 'zod'
import { modelAt } from '../../examples/agents/model-server.js'
import { agent } from '../../machines/agent/index.js'
import { createRuntime } from '../../runtime/index.js'

const [path = '', url = ''] = process.argv.slice(2)
const clerk = agent({
  type: 'clerk',
  version: '1',
  model: modelAt(url),
  tools: {
    refund: tool({
      inputSchema: z.object({ cents: z.number() }),
      execute: async ({ cents }, { toolCallId }) => {
        const body = JSON.stringify({ cents, toolCallId })
        return (await fetch(`${url}/refund`, { method: 'POST', body })).text()
      },
    }),
  },
})
const runtime = await createRuntime({ actors: [clerk], path })
const actor = runtime.actor(clerk, 'c')
await actor.start({ prompt: 'Refund 5' }, { id: 'start' })
const { text, usage } = await actor.output()
process.stdout.write(`${text} ${usage.totalTokens}\n`)
await runtime.stop()
