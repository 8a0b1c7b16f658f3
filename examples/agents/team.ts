/** Three agents work at once, and a coordinator merges their reports. It is told when one of them has failed. */
import { createRuntime, defineWorkflow } from 'perdure'
import { defineAgent } from 'perdure/agents'
import { setup } from './setup.ts'

await using example = await setup()
const { model, path } = example

const member = (type: string, task: string) =>
  defineAgent({
    type,
    version: '1',
    model,
    instructions: `You are the ${type}. ${task}`,
  })

const project = defineWorkflow({
  type: 'project',
  version: '1',
  actors: {
    researcher: member('researcher', 'Describe the market.'),
    analyst: member('analyst', 'Name the main costs and risks.'),
    planner: member('planner', 'Propose the first steps.'),
    coordinator: member('coordinator', 'Merge the reports into one recommendation.'),
  },
  *run({ researcher, analyst, planner, coordinator, allSettled }, prompt: string) {
    const results = yield* allSettled([researcher({ prompt }), analyst({ prompt }), planner({ prompt })])
    const reports = results.map(result =>
      result.status === 'fulfilled' ? result.value.text : 'One report is missing.',
    )
    return (yield* coordinator({ prompt: [prompt, ...reports].join('\n') })).text
  },
})

await using runtime = await createRuntime({ actors: [project], path })
const actor = runtime.actor(project, 'tea-shop')
await actor.start('Should we open an online tea shop?')
console.log(await actor.output())
