/** An agent tries at most five times. Each result is checked, and the check chooses the strategy for the next round. */
import { createRuntime, defineWorkflow } from 'perdure'
import { defineAgent } from 'perdure/agents'
import { setup } from './setup.ts'

await using example = await setup()
const { model, path } = example

/** Undefined for a slogan that is good enough. */
function nextStrategy(slogan: string, product: string): string | undefined {
  if (slogan.split(' ').length > 6) return `Shorten this to six words: ${slogan}`
  if (!slogan.toLowerCase().includes(product.toLowerCase()))
    return `Use the word "${product}" in this: ${slogan}`
  return undefined
}

const campaign = defineWorkflow({
  type: 'campaign',
  version: '1',
  context: { drafts: [] as string[] },
  actors: {
    write: defineAgent({
      type: 'copywriter',
      version: '1',
      model,
      instructions: 'You are the copywriter. Answer with the slogan alone.',
    }),
  },
  *run({ write, context }, product: string) {
    let prompt: string | undefined = `Write a slogan for ${product}.`
    while (prompt !== undefined && context.drafts.length < 5) {
      const { text }: { text: string } = yield* write({ prompt })
      context.drafts.push(text)
      prompt = nextStrategy(text, product)
    }
    return { drafts: context.drafts, accepted: prompt === undefined }
  },
})

await using runtime = await createRuntime({ actors: [campaign], path })
const actor = runtime.actor(campaign, 'spring')
await actor.start('tea')
const { drafts, accepted } = await actor.output()
console.log(`${accepted ? 'Accepted' : 'Given up'} after ${drafts.length} rounds: ${drafts.at(-1)}`)
