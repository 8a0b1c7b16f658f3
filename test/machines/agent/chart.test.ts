/** Agents take random steps, and each change of state must be a transition of their chart. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tool } from 'ai'
import { z } from 'zod'
import { behavior } from '#actors/model/definition.ts'
import type { Effect, Stimulus } from '#actors/model/logic.ts'
import { defineAgent } from '#machines/agent/index.ts'
import { type AgentData, type ModelResult, noUsage, type OpenCall } from '#machines/agent/state.ts'
import { describeLogic } from '#machines/index.ts'
import { Random } from '#test/simulation/random.ts'

const definition = defineAgent({
  type: 'clerk',
  model: 'unused',
  tools: { look: tool({ inputSchema: z.object({}), execute: () => 1 }) },
  approvalMs: 1,
  idleMs: 1,
  timeout: { totalMs: 1 },
  tokenBudget: 12,
})
const { logic } = definition[behavior]
const chart = describeLogic(definition[behavior]).chart!
const KINDS = [
  ['execute', 'ready'],
  ['execute', 'approval'],
  ['event', 'ready'],
] as const
const usage = { ...noUsage(), inputTokens: 1, totalTokens: 1 }

function modelResult(random: Random, seq: number): ModelResult {
  const calls = Array.from({ length: random.between(0, 2) }, (_, index): OpenCall => {
    const [runner, state] = random.pick(KINDS)
    return { toolCallId: `call-${seq}-${index}`, toolName: 'look', runner, state }
  })
  const parts = calls.map(({ toolCallId, state }) => ({
    type: 'tool-look',
    toolCallId,
    input: {},
    ...(state === 'approval'
      ? { state: 'approval-requested', approval: { id: toolCallId } }
      : { state: 'input-available' }),
  }))
  // A long text makes the agent store a page of messages.
  const text = { type: 'text', text: 'x'.repeat(random.chance(0.1) ? 70_000 : 1) }
  return {
    usage,
    step: { parts: [text, ...parts] as never, calls, updates: [], tokens: [1, 0] },
    ...(calls.length === 0 && { end: 'stop' }),
  }
}

/** A stimulus that can reach the agent now, with its event in the chart. */
function nextOf(
  random: Random,
  seq: number,
  from: string,
  { waiting, answer }: AgentData,
  pending: Map<string, Effect>,
): [Stimulus, string] {
  const [id, effect] = random.pick([...pending]) ?? ['']
  if (effect !== undefined && random.chance(effect.type === 'timer' ? 0.15 : 0.9)) {
    pending.delete(id)
    if (effect.type === 'timer')
      return [{ type: 'timer', id, event: effect.event }, `xstate.after.${id}Ms.clerk.${from}`]
    const outputs: Record<string, unknown> = {
      model: modelResult(random, seq),
      stopping: [],
      rewind: null,
      tool: { output: 1, parts: [] },
    }
    const name = id in outputs ? id : 'tool'
    if (random.chance(0.1))
      return [{ type: 'error', id, error: { name: 'Error', message: 'down' } }, `xstate.error.actor.${name}`]
    return [{ type: 'done', id, output: outputs[name] }, `xstate.done.actor.${name}`]
  }
  const responses = waiting.flatMap(({ toolCallId }) => [
    { type: 'TOOL_APPROVAL', toolCallId, approved: random.chance(0.5) },
    { type: 'TOOL_OUTPUT', toolCallId, output: 1 },
  ])
  const reports = (answer?.calls ?? [])
    .filter(({ state }) => state === 'running')
    .map(({ toolCallId }) => ({
      type: 'agent.report',
      from: `clerk/c/${toolCallId}`,
      toolCallId,
      usage,
      waiting: random.chance(0.5)
        ? [{ toolCallId: 'inner', toolName: 'look', input: {}, for: 'approval' }]
        : [],
    }))
  const message = {
    type: 'MESSAGE',
    message: 'Hello',
    ...random.pick([{ interrupts: true }, { interrupts: true }, {}, { mode: 'steer' }, { mode: 'append' }]),
    ...(random.chance(0.1) && { replaces: 'lost' }),
  }
  const event = random.pick([{ type: 'STOP' }, message, message, ...responses, ...reports])
  return [{ type: 'event', event }, event.type]
}

function targetsOf(from: string, type: string): string[] {
  const { transitions } = chart.children.find(({ key }) => key === from)!
  return [...transitions, ...chart.transitions]
    .filter(({ event }) => event === type || (event.endsWith('*') && type.startsWith(event.slice(0, -1))))
    .flatMap(({ targets }) => targets.flatMap(target => [target, ...targetsOf(target, '')]))
}

test("an agent's steps follow its chart, and take each of its arrows", () => {
  const uncharted = new Set<string>()
  const taken = new Set<string>()
  for (let seed = 1; seed <= 600; seed++) {
    const random = new Random(seed)
    const at = (seq: number) => ({ self: 'clerk/c', parent: undefined, seq, at: seq, seed })
    const pending = new Map<string, Effect>()
    let step = logic.initial(random.chance(0.3) ? { prompt: 'Hello' } : undefined, at(1))
    for (let seq = 2; seq < 50 && logic.status(step.state) === 'active'; seq++) {
      for (const effect of step.effects)
        if (effect.type === 'stop' || effect.type === 'cancel') pending.delete(effect.id)
        else if ('id' in effect) pending.set(effect.id, effect)
      const { value, context } = logic.snapshot(step.state)
      const from = String(value)
      const [stimulus, event] = nextOf(random, seq, from, context as AgentData, pending)
      step = logic.step(step.state, stimulus, at(seq))
      const to = String(logic.snapshot(step.state).value)
      taken.add(`${from} to ${to}`)
      if (to !== from && !targetsOf(from, event).includes(to)) uncharted.add(`${from} to ${to} on ${event}`)
    }
  }
  assert.deepEqual([...uncharted], [])
  const arrows = chart.children.flatMap(({ key, transitions }) =>
    transitions.map(({ targets }) => `${key} to ${targets}`),
  )
  assert.deepEqual(
    arrows.filter(arrow => !taken.has(arrow)),
    [],
  )
})
