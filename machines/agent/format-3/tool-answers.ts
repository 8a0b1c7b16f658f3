/** The results of one step's tool calls: of those that run at once, and of those that wait for somebody. */
import type { ToolResultPart } from 'ai'
import type { PromiseActorLogic } from 'xstate'
import type { NoEvent, Step, WorkflowSteps } from '../../workflow/types.js'
import type { AgentContext, AgentEvent, AgentInput, WaitingCall } from '../types.js'
import { failed, type ModelAnswer, modelOutput, type ToolCall, type ToolOutput } from './activities.js'

export type AgentSteps = WorkflowSteps<
  { model: PromiseActorLogic<ModelAnswer, object>; tool: PromiseActorLogic<ToolOutput, ToolCall> },
  AgentInput,
  AgentEvent,
  Pick<AgentContext, 'waiting' | 'usage'>,
  NoEvent
>

export interface ToolRules {
  readonly toolCallConcurrency?: number
  readonly approvalMs?: number
}

const ANSWERS = ['TOOL_APPROVAL', 'TOOL_OUTPUT'] as const

/** In the order of the calls. */
export function* answerTools(
  steps: AgentSteps,
  { calls, refused }: ModelAnswer,
  { toolCallConcurrency: concurrency = Number.POSITIVE_INFINITY, approvalMs }: ToolRules,
): Step<ToolResultPart[]> {
  const waits = calls.filter(isWaiting)
  const runs = calls.filter(one => !isWaiting(one))
  const deadline = approvalMs === undefined ? undefined : Date.now() + approvalMs
  const [ran, answered] = yield* steps.all([
    steps.all(
      runs.map(one => execute(steps, one)),
      { concurrency },
    ),
    answerWaiting(steps, waits, deadline),
  ])
  const results = new Map([...refused, ...ran, ...answered].map(one => [one.toolCallId, one]))
  return [...refused, ...calls.flatMap(({ toolCallId }) => results.get(toolCallId) ?? [])]
}

function isWaiting({ needsApproval, isAnsweredOutside }: ToolCall): boolean {
  return needsApproval || isAnsweredOutside
}

function* execute({ tool }: AgentSteps, call: ToolCall): Step<ToolResultPart> {
  try {
    return resultOf(call, yield* tool(call))
  } catch (error) {
    return resultOf(call, failed(error))
  }
}

/** Takes events until none of the calls waits. An approved tool runs while others still wait. */
function* answerWaiting(
  steps: AgentSteps,
  calls: readonly ToolCall[],
  deadline: number | undefined,
): Step<ToolResultPart[]> {
  const waiting = new Map(calls.map(one => [one.toolCallId, one]))
  const results: ToolResultPart[] = []
  while (waiting.size > 0) {
    steps.context.waiting = [...waiting.values()].map(shown)
    const event = yield* nextAnswer(steps, [...waiting.values()], deadline)
    if (event === undefined) {
      for (const call of [...waiting.values()].filter(one => one.needsApproval)) {
        waiting.delete(call.toolCallId)
        results.push(resultOf(call, denied('nobody approved it in time')))
      }
      continue
    }
    const call = waiting.get(event.toolCallId)
    // Of a call that is answered already, or of none.
    if (call === undefined || call.needsApproval !== (event.type === 'TOOL_APPROVAL')) continue
    waiting.delete(call.toolCallId)
    if (event.type === 'TOOL_OUTPUT') results.push(resultOf(call, modelOutput(event.output)))
    else if (!event.approved) results.push(resultOf(call, denied(event.reason)))
    else if (call.isAnsweredOutside) waiting.set(call.toolCallId, { ...call, needsApproval: false })
    else {
      const others = [...waiting.values()]
      steps.context.waiting = others.map(shown)
      const [ran, answered] = yield* steps.all([execute(steps, call), answerWaiting(steps, others, deadline)])
      return [...results, ran, ...answered]
    }
  }
  steps.context.waiting = []
  return results
}

function* nextAnswer(
  { receive }: AgentSteps,
  calls: readonly ToolCall[],
  deadline: number | undefined,
): Step<Extract<AgentEvent, { toolCallId: string }> | undefined> {
  if (deadline === undefined || !calls.some(one => one.needsApproval)) return yield* receive(ANSWERS)
  return yield* receive(ANSWERS, { timeoutMs: Math.max(0, deadline - Date.now()) })
}

function shown({ toolCallId, toolName, input, needsApproval, reason }: ToolCall): WaitingCall {
  const why = reason === undefined || !needsApproval ? {} : { reason }
  return { toolCallId, toolName, input, for: needsApproval ? 'approval' : 'output', ...why }
}

function denied(reason: string | undefined): ToolOutput {
  return reason === undefined ? { type: 'execution-denied' } : { type: 'execution-denied', reason }
}

function resultOf({ toolCallId, toolName }: ToolCall, output: ToolOutput): ToolResultPart {
  return { type: 'tool-result', toolCallId, toolName, output }
}
