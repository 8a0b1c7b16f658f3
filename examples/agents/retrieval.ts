/** Retrieval as a tool: the model searches an index as often as it needs. Each result is recorded, so a crash repeats no search. */
import { isStepCount, tool } from 'ai'
import { createRuntime } from 'perdure'
import { defineAgent } from 'perdure/agents'
import { z } from 'zod'
import { indexManual } from './manual-index.js'
import { setup } from './setup.js'

await using example = await setup()
const { model, path } = example
const search = indexManual()

const librarian = defineAgent({
  type: 'librarian',
  version: '1',
  model,
  instructions:
    'You are the librarian. Search the manual, with other words if you must. Answer from the passages alone, and name your source.',
  tools: {
    search: tool({
      description: "Searches Perdure's manual by keywords, and returns the three best passages",
      inputSchema: z.object({ query: z.string() }),
      execute: ({ query }) => {
        console.log(`Searching: ${query}`)
        return search(query)
      },
    }),
  },
  stopWhen: isStepCount(8),
})

await using runtime = await createRuntime({ actors: [librarian], path })
const actor = runtime.actor(librarian, 'q-1')
await actor.start({ prompt: 'How do I backfill the missed ticks of a cron schedule?' })
const { text, finishReason } = await actor.output()
console.log(finishReason === 'stop' ? text : `No complete answer: ${finishReason}`)
