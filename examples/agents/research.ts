/** An editor gives questions to sub-agents, which work at once with the tools of an MCP server. All share one token budget. */
import { fileURLToPath } from 'node:url'
import { createMCPClient } from '@ai-sdk/mcp'
import { Experimental_StdioMCPTransport as StdioTransport } from '@ai-sdk/mcp/mcp-stdio'
import { type ToolSet, tool } from 'ai'
import { createRuntime } from 'perdure'
import { defineAgent } from 'perdure/agents'
import { z } from 'zod'
import { MANUAL_PATH } from './manual-pages.ts'
import { setup } from './setup.ts'

await using example = await setup()
const { model, path } = example

// Any MCP server can take its place. For a remote one, the transport is `{ type: 'http', url }`.
const server = fileURLToPath(new URL('manual-mcp-server.ts', import.meta.url))
const mcp = await createMCPClient({
  transport: new StdioTransport({ command: process.execPath, args: [server], env: { MANUAL_PATH } }),
})
await using _ = { [Symbol.asyncDispose]: () => mcp.close() }

const reader = defineAgent({
  type: 'reader',
  version: '1',
  model,
  instructions:
    'You are the manual reader. Read the pages that answer the question, and report in three sentences.',
  // The cast is needed while `ai` and `@ai-sdk/mcp` depend on different versions of the SDK's types.
  tools: (await mcp.tools()) as ToolSet,
})

const editor = defineAgent({
  type: 'editor',
  version: '1',
  model,
  instructions:
    'You are the editor. Split the task into questions, research them in parallel, and write a short report.',
  tools: {
    research: tool({
      description: "Gives one question to a researcher, who reads Perdure's manual",
      inputSchema: z.object({ prompt: z.string() }),
    }),
  },
  actors: { research: reader },
  tokenBudget: 300_000,
})

await using runtime = await createRuntime({ actors: [editor], path })
const actor = runtime.actor(editor, 'report-1')
await actor.start({ prompt: 'When should I use a schedule, and when a queue?' })
const { text, usage } = await actor.output()
console.log(`${text}\n(${usage.totalTokens} tokens, with those of the sub-agents)`)
