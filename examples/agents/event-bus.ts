/**
 * Agents that collaborate through events. An article publishes its summary in the commit that records it. Two consumers of a group share the
 * summaries, have each reviewed, and add it to a digest: once, since the event's idempotency key is the id of that command.
 */
import { createRuntime, defineStore, defineWorkflow } from 'perdure'
import { defineAgent } from 'perdure/agents'
import { setup } from './setup.ts'

await using example = await setup()
const { model, path } = example

const article = defineWorkflow({
  type: 'article',
  version: '1',
  types: { emitted: {} as { type: 'summarized'; text: string } },
  actors: {
    summarize: defineAgent({
      type: 'summarizer',
      version: '1',
      model,
      instructions: 'You are the summarizer. Write one sentence.',
    }),
  },
  *run({ summarize, emit }, prompt: string) {
    emit({ type: 'summarized', text: (yield* summarize({ prompt })).text })
  },
})
const reviewer = defineAgent({
  type: 'reviewer',
  version: '1',
  model,
  instructions: 'You are the reviewer. Correct this summary.',
})
const digest = defineStore({
  type: 'digest',
  version: '1',
  store: {
    context: { lines: [] as string[] },
    on: { add: ({ lines }, event: { text: string }) => ({ lines: [...lines, event.text] }) },
  },
})

await using runtime = await createRuntime({ actors: [article, reviewer, digest], path })
const today = runtime.actor(digest, 'today')
await today.start(undefined)

const reviews = await runtime.consumerGroup('reviews', article, { events: ['summarized'] })
for (let consumers = 0; consumers < 2; consumers++)
  reviews.consume(
    async ({ event, key, idempotencyKey, signal }) => {
      const review = runtime.actor(reviewer, key)
      await review.start({ prompt: event.text })
      const { text } = await review.output({ signal })
      await today.send({ type: 'add', text }, { id: idempotencyKey })
    },
    { concurrency: 1, leaseMs: 2_000 },
  )

const topics = ['black tea', 'green tea', 'oolong']
for (const topic of topics) await runtime.actor(article, topic).start(topic)
const { context } = await today.waitFor(state => state.context.lines.length >= topics.length, {
  timeoutMs: 600_000,
})
console.log(context.lines.toSorted().join('\n'))
