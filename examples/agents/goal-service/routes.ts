/** The HTTP API of the goal service. It has no state of its own and no authentication. */
import Fastify, { type FastifyInstance } from 'fastify'
import { type Client, type HistoryEntry, PerdureError } from 'perdure'
import { ZodError, z } from 'zod'
import type { GoalAgents } from './agents.ts'
import { type Goal, GoalRequest } from './goal.ts'

type ById = { Params: { id: string } }

const STATUS: Readonly<Record<string, number>> = { NotFound: 404, IdConflict: 409 }

export function goalRoutes(client: Client, goal: Goal, agents: GoalAgents): FastifyInstance {
  async function find(id: string) {
    const actor = client.actor(goal, id)
    const state = await actor.getSnapshot()
    if (state === undefined) throw new PerdureError('NotFound', `there is no goal '${id}'`)
    const type = state.context.agentType!
    const status = state.output?.status ?? (state.status === 'active' ? 'running' : 'failed')
    return { actor, state, agent: actor.child(agents[type], type), summary: { workflow_id: id, status } }
  }

  return Fastify({ bodyLimit: 256 * 1024 })
    .setErrorHandler((error: Error & { statusCode?: number }, _, reply) => {
      if (error instanceof ZodError) return reply.code(400).send({ error: z.prettifyError(error) })
      const status =
        error instanceof PerdureError
          ? (STATUS[error.code] ?? (error.retryable ? 503 : 400))
          : error.statusCode
      return reply.code(status ?? 500).send({ error: error.message })
    })
    .post('/api/execute-goal', async ({ body }, reply) => {
      const request = GoalRequest.parse(body)
      // Under one command id the same request starts nothing new, and another one is an IdConflict.
      await client.actor(goal, request.goal_id).start(request, { id: 'execute' })
      return reply.code(202).send((await find(request.goal_id)).summary)
    })
    .get<ById>('/api/goals/:id', async ({ params }) => {
      const {
        state: {
          context: { stage },
        },
        agent,
        summary,
      } = await find(params.id)
      const work = stage === 'executing' ? await agent.getSnapshot() : undefined
      return { ...summary, progress: { stage, step: work?.value, tokens: work?.context.usage.totalTokens } }
    })
    .get<ById>('/api/goals/:id/result', async ({ params }, reply) => {
      const { state, summary } = await find(params.id)
      return reply.code(summary.status === 'running' ? 202 : 200).send({ ...summary, ...state.output })
    })
    .get<ById>('/api/goals/:id/history', async ({ params }) => {
      const { actor, agent, summary } = await find(params.id)
      return { ...summary, history: await listed(actor.history()), agent: await listed(agent.history()) }
    })
    .post<ById>('/api/goals/:id/cancel', async ({ params }) => {
      const { actor } = await find(params.id)
      await actor.ask({ type: 'CANCEL' }, { until: 'done' }).catch((error: PerdureError) => {
        if (error.code !== 'NotHandled') throw error // a goal that has ended keeps its outcome
      })
      return (await find(params.id)).summary
    })
}

async function listed(history: AsyncIterable<HistoryEntry>): Promise<object[]> {
  const rows: object[] = []
  for await (const { seq, at, command, value } of history) {
    const error =
      command.kind === 'result' && command.outcome.status === 'error'
        ? command.outcome.error.message
        : undefined
    rows.push({ seq, at: new Date(at), kind: command.kind, step: value, error })
  }
  return rows
}
