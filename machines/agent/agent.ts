/** `agent(settings)`: the definition of an actor that runs the loop of a `ToolLoopAgent`. */
import { getStepTimeoutMs, type InferGenerateOutput, type OutputInterface, type ToolSet } from 'ai'
import { createMachine } from 'xstate'
import type { ActorEvent } from '../../actors/command.js'
import { type Behaviour, behaviour } from '../../actors/definition.js'
import type { ActivityCall, ActorLogic } from '../../actors/logic.js'
import { activity } from '../activity.js'
import type { ActivityOptions } from '../activity-policy.js'
import type { ActorDefinition, AnyDefinition } from '../definition-types.js'
import { rememberMachine } from '../machine-of.js'
import { sourceStructure, tagged } from '../source-tag.js'
import { WORKFLOW_OPTIONS, workflow } from '../workflow/workflow.js'
import { AgentActorLogic, agentMigration } from './agent-logic.js'
import * as format3 from './format-3/activities.js'
import { runLoop } from './format-3/loop.js'
import { eventProblem, inputProblem } from './inputs.js'
import { callModel } from './model-call.js'
import { REJECTED } from './model-error.js'
import { TOOL_SOURCE } from './open-calls.js'
import { checkedSettings, type Settings } from './settings.js'
import { ATTEMPT_MS, TOOL_ATTEMPTS } from './tool-call.js'
import type { AgentInput, AgentLogic, AgentSettings } from './types.js'
import { noUsage } from './usage.js'

/** For inspectors, and for the names that a client may wait for. */
const STATES = {
  idle: {},
  model: {},
  tool: {},
  waiting: {},
  stopping: {},
  done: { type: 'final' },
  error: { type: 'final' },
} as const

/**
 * An agent as a persistent actor. Started with a `prompt`, it ends with its answer; started by a message, it is a conversation.
 * Each model call and each tool call is an activity whose result is recorded once. A tool gets the same `toolCallId` at every
 * attempt, and can use it as an idempotency key.
 * @throws SetupError `InvalidDefinition`
 */
export function agent<
  Tools extends ToolSet = Record<never, never>,
  Output extends OutputInterface = OutputInterface<string, string>,
>(settings: AgentSettings<Tools, Output>): ActorDefinition<AgentLogic<Tools, InferGenerateOutput<Output>>> {
  const checked = checkedSettings(settings as unknown as Settings)
  const { type, actors = {}, messageBytesMax } = checked
  const base = asWorkflow(checked)
  const subAgents = new Set(
    Object.keys(actors).filter(name => actors[name]![behaviour].logic instanceof AgentActorLogic),
  )
  const logic = new AgentActorLogic({ ...checked, subAgents }, base[behaviour].logic) as ActorLogic
  rememberMachine(logic, createMachine({ id: type, initial: 'idle', states: STATES }))
  const own: Behaviour = {
    ...base[behaviour],
    logic,
    migration: agentMigration,
    create: () => undefined,
    checkInput: input => inputProblem(input, messageBytesMax),
    checkEvent: event => eventProblem(event, messageBytesMax),
  }
  const machine = tagged({ ...base.machine }, { kind: 'child', logic }, sourceStructure(base.machine)!)
  return { ...base, machine, [behaviour]: own } as never
}

/** Provides the options, the sources and the fingerprint, which must stay the same for the same settings: journals hold it. */
function asWorkflow(settings: Settings): AnyDefinition {
  const model = (call: ActivityCall) =>
    'messages' in (call.input as object) ? format3.callModel(settings, call) : callModel(settings, call)
  const shared = Object.entries(settings).filter(([name]) => WORKFLOW_OPTIONS.names.includes(name))
  return workflow({
    ...Object.fromEntries(shared),
    type: settings.type,
    context: { waiting: [], usage: noUsage() },
    actors: {
      model: activity<unknown, unknown, ActorEvent>(model, modelOptions(settings)),
      tool: activity(call => format3.callTool(settings, call), format3ToolOptions(settings)),
      ...Object.fromEntries(
        Object.entries(settings.actors ?? {}).map(([name, actor]) => [TOOL_SOURCE + name, actor]),
      ),
    },
    run: (steps, input: AgentInput) => runLoop(settings, steps as never, input),
  })
}

function modelOptions({
  model,
  maxRetries,
  timeout,
  modelCallConcurrency: concurrency,
}: Settings): ActivityOptions {
  const name = typeof model === 'string' ? model : `${model.provider}/${model.modelId}`
  return {
    ...(concurrency !== undefined && { concurrency, limitKey: `model:${name}` }),
    retry: { attempts: maxRetries + 1, initialMs: 1_000, nonRetryable: [REJECTED] },
    attemptMs: getStepTimeoutMs(timeout) ?? ATTEMPT_MS,
  }
}

function format3ToolOptions({ timeout }: Settings): ActivityOptions {
  const toolMs = typeof timeout === 'object' ? timeout.toolMs : undefined
  return { retry: { attempts: TOOL_ATTEMPTS }, attemptMs: toolMs ?? ATTEMPT_MS }
}
