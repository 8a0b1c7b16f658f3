/** One agent classifies a request, and the agent of that desk answers it. */
import { Output } from 'ai'
import { createRuntime, defineWorkflow } from 'perdure'
import { defineAgent } from 'perdure/agents'
import { z } from 'zod'
import { setup } from './setup.ts'

await using example = await setup()
const { model, path } = example

const desk = (type: string) =>
  defineAgent({
    type,
    version: '1',
    model,
    instructions: `You are the ${type} desk. Help the customer.`,
  })

const ticket = defineWorkflow({
  type: 'ticket',
  version: '1',
  actors: {
    route: defineAgent({
      type: 'router',
      version: '1',
      model,
      instructions: 'You are the router. Choose the desk for this request.',
      output: Output.object({ schema: z.object({ desk: z.enum(['billing', 'technical']) }) }),
    }),
    billing: desk('billing'),
    technical: desk('technical'),
  },
  *run(steps, prompt: string) {
    const { output } = yield* steps.route({ prompt })
    const { text } = yield* steps[output.desk]({ prompt })
    return `${output.desk}: ${text}`
  },
})

await using runtime = await createRuntime({ actors: [ticket], path })
for (const [index, request] of ['I was charged twice', 'The app does not start'].entries()) {
  const actor = runtime.actor(ticket, `t-${index}`)
  await actor.start(request)
  console.log(await actor.output())
}
