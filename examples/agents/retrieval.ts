/**
 * Retrieval as a tool: the model searches an index as often as it needs. Each result is recorded, so a crash repeats no search.
 * Usage: `node retrieval.ts [FOLDER QUESTION]`
 */
import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { isStepCount, tool } from 'ai'
import { createRuntime } from 'perdure'
import { defineAgent } from 'perdure/agents'
import { z } from 'zod'
import { indexManual } from './manual-index.ts'
import { MANUAL_PATH } from './manual-pages.ts'
import { setup } from './setup.ts'

await using example = await setup()
const { model, path, positionals } = example
const [folder = '', ...words] =
  positionals.length > 0
    ? positionals
    : [MANUAL_PATH, 'How do I backfill the missed ticks of a cron schedule?']
const question = words.join(' ').trim()
if (!existsSync(folder) || question === '') {
  console.error(`expected an existing folder and a question, found '${folder}' and '${question}'`)
  process.exit(2)
}
const search = indexManual(folder)

const librarian = defineAgent({
  type: 'librarian',
  version: '1',
  model,
  instructions:
    'You are the librarian. Search the documents, with other words if you must. Answer from the passages alone, and name your source.',
  tools: {
    search: tool({
      description: 'Searches the documents by keywords, and returns the three best passages',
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
// The same question continues its actor, and another one gets its own.
const actor = runtime.actor(librarian, createHash('sha256').update(`${folder}\n${question}`).digest('hex'))
await actor.start({ prompt: question })
const { text, finishReason } = await actor.output()
console.log(finishReason === 'stop' ? text : `No complete answer: ${finishReason}`)
