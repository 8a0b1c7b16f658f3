/** A model rates the risk of a change. A risky one waits up to a day for a person; no process has to run meanwhile. */
import { createInterface } from 'node:readline'
import { Output } from 'ai'
import { createRuntime, defineWorkflow } from 'perdure'
import { defineAgent } from 'perdure/agents'
import { z } from 'zod'
import { setup } from './setup.ts'

await using example = await setup()
const { model, path } = example

const change = defineWorkflow({
  type: 'change',
  version: '1',
  types: {
    events: {} as { type: 'DECIDE'; approved: boolean },
    emitted: {} as { type: 'approvalRequested'; task: string },
  },
  actors: {
    assess: defineAgent({
      type: 'assessor',
      version: '1',
      model,
      instructions: 'You are the risk assessor. A change that cannot be undone has a high risk.',
      output: Output.object({ schema: z.object({ risk: z.enum(['low', 'high']) }) }),
    }),
    operator: defineAgent({
      type: 'operator',
      version: '1',
      model,
      instructions: 'You are the operator. Write the runbook.',
    }),
  },
  *run({ assess, operator, emit, receive }, task: string) {
    const { output } = yield* assess({ prompt: task })
    if (output.risk === 'high') {
      // A consumer group can turn this into a mail or a chat message.
      emit({ type: 'approvalRequested', task })
      const decision = yield* receive('DECIDE', { timeoutMs: 86_400_000 })
      if (!decision?.approved) return decision === undefined ? 'Nobody decided within a day' : 'Rejected'
    }
    return (yield* operator({ prompt: task })).text
  },
})

await using runtime = await createRuntime({ actors: [change], path })
for (const task of ['Restart the cache', 'Delete the old backups']) {
  const actor = runtime.actor(change, task)
  await actor.start(task)
  const { status } = await actor.waitFor(state => state.hasTag('DECIDE') || state.status !== 'active', {
    timeoutMs: '10m',
  })
  if (status === 'active') {
    console.log(`${task}: approve? [y/N]`)
    const terminal = createInterface({ input: process.stdin })
    const { value: answer } = await terminal[Symbol.asyncIterator]().next()
    terminal.close()
    await actor.send({ type: 'DECIDE', approved: /^y/i.test(answer ?? '') }).catch(error => {
      if (error.code !== 'NotHandled') throw error // an answer after the deadline is refused
    })
  }
  console.log(await actor.output())
}
