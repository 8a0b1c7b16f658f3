/** Retrieval-augmented generation: search an index, ask the model with what was found, save the answer. */
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { activity, createRuntime, workflow } from 'perdure'
import { agent } from 'perdure/agents'
import { indexManual } from './manual-index.js'
import { setup } from './setup.js'

await using example = await setup()
const { model, path } = example
const search = indexManual()

const question = workflow({
  type: 'question',
  version: '1',
  actors: {
    retrieve: activity(async ({ input }: { input: string }) => search(input)),
    librarian: agent({
      type: 'librarian',
      version: '1',
      model,
      instructions: 'You are the librarian. Answer from the passages alone, and name your source.',
    }),
    save: activity(({ input }: { input: { name: string; text: string } }) =>
      writeFile(join(path, input.name), input.text, { flush: true }),
    ),
  },
  *run({ retrieve, librarian, save, key }, asked: string) {
    const passages = (yield* retrieve(asked)).map(({ source, text }) => `[${source}] ${text}`)
    const { text } = yield* librarian({ prompt: [asked, ...passages].join('\n\n') })
    yield* save({ name: `${key}.txt`, text })
    return text
  },
})

await using runtime = await createRuntime({ actors: [question], path })
const actor = runtime.actor(question, 'q-1')
await actor.start('How do I backfill the missed ticks of a cron schedule?')
console.log(await actor.output())
