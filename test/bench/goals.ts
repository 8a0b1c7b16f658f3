/** The example's goal service over HTTP, against a model that takes 30 to 200 ms, fails 5 % of its calls and rate-limits 2 %. */

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { AGENT_TYPES } from '#examples/agents/goal-service/agents.ts'
import {
  type Answer,
  broken,
  type ChatRequest,
  slow,
  startModelServer,
  status,
} from '#examples/agents/model-server.ts'
import { scriptedAnswer } from '#examples/agents/scripted-answers.ts'
import { Random } from '#test/simulation/random.ts'
import { GOAL_SERVICE, GoalService } from '#test/support/goal-service.ts'
import { until } from '#test/support/until.ts'
import { buildAsShipped } from './as-shipped.ts'
import type { Bench, Line } from './bench.ts'
import { Latencies } from './statistics.ts'

const SEED = 1
const RETRY_AFTER_MS = 1_000
const PARAMETERS = { code: 'let tea = 1', values: [1, 2, 6], markdown: '# Tea' }

interface Run {
  readonly goals: number
  readonly kills: number
  /** The interval between two requests; 0 sends all at once. */
  readonly spacingMs: number
}

export const goalsBench: Bench = {
  name: 'goals',
  question:
    "how many goals complete with an unreliable model and kills, and how long one takes beside the model's own time",
  async *run({ directory, orders: goals = 2_000, progress }) {
    const runs = [
      { goals, kills: 3, spacingMs: 0 },
      { goals, kills: 0, spacingMs: 0 },
      { goals: 300, kills: 0, spacingMs: 25 },
    ]
    for (const [index, run] of runs.entries()) {
      progress(`${run.goals} goals, ${run.kills} kills`)
      yield await measure(run, join(directory, `${index}`))
    }
  },
}

class UnreliableModel {
  readonly #random = new Random(SEED)
  readonly counts = { modelCalls: 0, errors: 0, rateLimits: 0, recordedCallsRepeated: 0 }
  /** By goal: the duration of all its model calls, plus the Retry-After waits. */
  readonly ownMs = new Map<string, number>()
  /** The steps that have been requested; a goal has two. */
  readonly steps = new Set<string>()

  answer(request: ChatRequest): Answer {
    const { counts } = this
    const goal = request.messages[1]!.content!.split(' ', 1)[0]!
    const isFirst = request.messages.length === 2
    counts.modelCalls++
    // The second call proves that the answer to the first was recorded.
    if (isFirst && this.steps.has(`${goal} second`)) counts.recordedCallsRepeated++
    this.steps.add(`${goal} ${isFirst ? 'first' : 'second'}`)
    const delayMs = 30 + 170 * this.#random.next()
    const fate = this.#random.next()
    this.ownMs.set(goal, (this.ownMs.get(goal) ?? 0) + (fate < 0.02 ? RETRY_AFTER_MS : delayMs))
    if (fate >= 0.07) return slow(delayMs, scriptedAnswer(request))
    if (fate >= 0.02) return slow(delayMs, ++counts.errors % 2 === 0 ? broken : status(500))
    counts.rateLimits++
    return status(429, { 'retry-after': `${RETRY_AFTER_MS / 1_000}` })
  }
}

async function measure(run: Run, path: string): Promise<Line> {
  const model = new UnreliableModel()
  await using server = await startModelServer(request => model.answer(request))
  const program = pathToFileURL(await buildAsShipped(GOAL_SERVICE))
  await using service = new GoalService(path, server.url, {}, program)
  await service.request('goals/none')
  const submitting = Promise.all(
    Array.from({ length: run.goals }, (_, index) => submit(service, index, index * run.spacingMs)),
  )
  for (let kill = 1; kill <= run.kills; kill++) {
    await until(() => model.steps.size >= (2 * run.goals * kill) / (run.kills + 1) || undefined)
    await service.crash()
  }
  const submitted = await submitting
  // Results are read once the model is quiet, so that reading does not slow the goals down.
  for (let calls = 0; calls < model.counts.modelCalls; await sleep(1_500)) calls = model.counts.modelCalls
  const [whole, own] = [new Latencies(), new Latencies()]
  let completed = 0
  for (const { id, sentAt } of submitted) {
    const { status, history } = await until(async () => {
      const reply = await service.request(`goals/${id}/history`)
      return reply.status === 'running' ? undefined : reply
    })
    if (status !== 'completed') continue
    completed++
    whole.note(Date.parse(history!.at(-1)!.at) - sentAt)
    own.note(model.ownMs.get(id)!)
  }
  return {
    bench: 'goals',
    seed: SEED,
    ...run,
    completed,
    completedPercent: (100 * completed) / run.goals,
    ...model.counts,
    goalP50Ms: whole.percentile(50),
    goalP99Ms: whole.percentile(99),
    modelP50Ms: own.percentile(50),
    modelP99Ms: own.percentile(99),
  }
}

/** Repeats the request until it is accepted, as a client would after a broken connection. */
async function submit(
  service: GoalService,
  index: number,
  delayMs: number,
): Promise<{ id: string; sentAt: number }> {
  await sleep(delayMs)
  const id = `g-${index}`
  const sentAt = Date.now()
  const body = {
    goal_id: id,
    description: `${id} cron backfill`,
    agent_type: AGENT_TYPES[index % AGENT_TYPES.length],
    parameters: PARAMETERS,
  }
  await until(async () => (await service.request('execute-goal', body)).code === 202 || undefined)
  return { id, sentAt }
}
