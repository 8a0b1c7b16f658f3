/** A goal as a workflow: prepare its folder and prompt, let an agent work until it is done or cancelled, store the outcome. */
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type ActorDefinition, activity, defineWorkflow, type WorkflowLogic } from 'perdure'
import { z } from 'zod'
import { AGENT_TYPES, type GoalAgents } from './agents.ts'

export const GoalRequest = z.object({
  // It becomes the name of a folder.
  goal_id: z.string().regex(/^\w[\w.-]{0,63}$/),
  description: z.string().min(1),
  agent_type: z.enum(AGENT_TYPES),
  parameters: z.record(z.string(), z.unknown()).default({}),
})
type GoalRequest = z.infer<typeof GoalRequest>

type Outcome =
  | { status: 'completed'; result: string; tokens: number }
  | { status: 'failed'; error: string }
  | { status: 'cancelled' }
type Stage = 'preparing' | 'executing' | 'storing' | 'done'
type Context = { stage: Stage; agentType?: GoalRequest['agent_type'] }
type Progress = { type: 'progress'; stage: Stage }
export type Goal = ActorDefinition<WorkflowLogic<GoalRequest, Outcome, { type: 'CANCEL' }, Context, Progress>>

/** Both activities write the same again when they are repeated after a crash. */
export function goalWorkflow(agents: GoalAgents, directory: string): Goal {
  const prepare = activity(async ({ input }: { input: GoalRequest }) => {
    await mkdir(join(directory, input.goal_id), { recursive: true })
    return `${input.description}\nParameters: ${JSON.stringify(input.parameters)}`
  })
  const store = activity(({ input }: { input: { id: string; outcome: Outcome } }) =>
    writeFile(join(directory, input.id, 'result.json'), JSON.stringify(input.outcome), { flush: true }),
  )
  return defineWorkflow({
    type: 'goal',
    version: '1',
    types: { events: {} as { type: 'CANCEL' }, emitted: {} as Progress },
    context: { stage: 'preparing' } as Context,
    actors: { prepare, store, ...agents },
    *run(steps, request: GoalRequest) {
      const { prepare, store, race, receive, emit, context } = steps
      const enter = (stage: Stage) => {
        context.stage = stage
        emit({ type: 'progress', stage })
      }
      context.agentType = request.agent_type
      const prompt = yield* prepare(request)
      enter('executing')
      let outcome: Outcome = { status: 'cancelled' }
      try {
        // Losing the race stops the agent and aborts its call of the model.
        const { first, value } = yield* race({
          cancel: receive('CANCEL'),
          answer: steps[request.agent_type]({ prompt }),
        })
        if (first === 'answer')
          outcome =
            value.finishReason === 'stop'
              ? { status: 'completed', result: value.text, tokens: value.usage.totalTokens ?? 0 }
              : { status: 'failed', error: `the answer is incomplete: ${value.finishReason}` }
      } catch (error) {
        outcome = { status: 'failed', error: (error as Error).message }
      }
      enter('storing')
      yield* store({ id: request.goal_id, outcome })
      enter('done')
      return outcome
    },
  })
}
