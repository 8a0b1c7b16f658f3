/**
 * The workflow body and the activities of agents that were started before format 4. They finish on this code, and their
 * histories are replayed by it, so its steps must not change.
 */

import {
  type FinishReason,
  isStepCount,
  type JSONValue,
  type LanguageModelUsage,
  type ModelMessage,
  NoObjectGeneratedError,
  type ToolResultPart,
} from 'ai'
import type { PromiseActorLogic } from 'xstate'
import { InvalidEventError } from '#actors/errors/errors.ts'
import type { Address } from '#actors/model/address.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import type { ActivityCall } from '#actors/model/logic.ts'
import { STORED_NAME } from '#actors/model/stored-names.ts'
import type { ActivityOptions } from '../invoke/activity-policy.ts'
import type { NoEvent, Step, WorkflowSteps } from '../workflow/types.ts'
import { withOwnIds } from './call-ids.ts'
import { generateStep, mismatchOf } from './generate-step.ts'
import { editsInput } from './inputs.ts'
import { ToolProgress } from './live-text.ts'
import { asJson, toolPart } from './messages.ts'
import { ModelCallError } from './model-error.ts'
import { modelMessages } from './model-messages.ts'
import { Retries } from './model-policy.ts'
import type { Settings } from './settings.ts'
import { addUsage, noUsage } from './state.ts'
import { recordStep } from './step-parts.ts'
import { ATTEMPT_MS, executeTool, TOOL_ATTEMPTS } from './tool-call.ts'
import type { AgentContext, AgentEvent, AgentInput, AgentOutput, WaitingCall } from './types.ts'

const STEPS_MAX = 20
/** Consecutive responses that may fail the `output` schema. */
const INVALID_OUTPUTS_MAX = 3
/** After any other finish reason the SDK runs no tools. */
const COMPLETE: readonly string[] = ['stop', 'tool-calls']

class AgentError extends Error {
  override readonly name: string
  readonly code: string

  constructor(code: string, message: string) {
    super(message)
    this.name = code
    this.code = code
  }
}

/** Refuses an approval that edits a call's input, because these agents would run the tool with the model's input. */
export function refusalOf(event: ActorEvent, context: unknown, self: Address): InvalidEventError | undefined {
  if (!editsInput(event, Object(context).waiting)) return undefined
  return new InvalidEventError(
    self,
    "the call's own 'input' for an agent that was started before format 4",
    'an edited input',
  )
}

export function* runLoop(
  rules: Settings,
  steps: AgentSteps,
  { prompt }: AgentInput,
): Step<AgentOutput<unknown>> {
  const { context } = steps
  const history = new History(prompt, rules.historyTokens)
  const taken: object[] = []
  for (;;) {
    const answer = yield* askModel(rules, steps, history)
    const { text, finishReason, usage, calls, refused, messages } = answer
    const isOver = (calls.length === 0 && refused.length === 0) || !COMPLETE.includes(finishReason)
    if (isOver) return ended(answer, context.usage)
    const content = yield* runTools(steps, answer, rules)
    history.add([...messages, { role: 'tool', content }])
    taken.push({ stepNumber: taken.length, text, finishReason, usage, toolCalls: calls })
    if (isStopped(rules.stopWhen, taken)) return ended(answer, context.usage)
  }
}

function* askModel(
  { tokenBudget }: Settings,
  { model, context }: AgentSteps,
  history: History,
): Step<ModelResponse> {
  for (let attempt = 1; ; attempt++) {
    const used = context.usage.totalTokens ?? 0
    if (tokenBudget !== undefined && used >= tokenBudget)
      throw new AgentError('BudgetSpent', `${used} tokens are used, of ${tokenBudget}`)
    const answer = yield* model({ messages: history.messages })
    context.usage = addUsage(context.usage, answer.usage)
    const mismatch = answer[STORED_NAME.invalidOutput]
    if (mismatch === undefined) return answer
    if (attempt === INVALID_OUTPUTS_MAX) throw new AgentError('NoOutput', mismatch)
  }
}

function ended(
  { text, output, finishReason }: ModelResponse,
  usage: LanguageModelUsage,
): AgentOutput<unknown> {
  if (output !== undefined) return { text, output, usage }
  throw new AgentError(
    'NoOutput',
    `the model gave no final answer: its last one ended with '${finishReason}'`,
  )
}

function isStopped(
  stopWhen: Settings['stopWhen'] = isStepCount(STEPS_MAX),
  taken: readonly object[],
): boolean {
  return [stopWhen].flat().some(condition => {
    const isMet = condition({ steps: taken as never })
    if (typeof isMet !== 'boolean')
      throw new AgentError('InvalidSetting', 'stopWhen must answer at once, with true or false')
    return isMet
  })
}

/** Roughly, in English and in JSON. */
const BYTES_PER_TOKEN = 4

/**
 * The messages that the model is sent: the prompt, then the newest steps that fit. A step is the assistant's
 * message with the results of its tool calls; providers refuse one without the other, so they stay together.
 */
class History {
  readonly #prompt: readonly ModelMessage[]
  readonly #steps: { readonly messages: readonly ModelMessage[]; readonly tokens: number }[] = []
  /** The tokens that are left for steps, after those of the prompt. */
  readonly #tokensMax: number
  #tokens = 0

  constructor(prompt: string | readonly ModelMessage[], tokensMax: number) {
    this.#prompt = typeof prompt === 'string' ? [{ role: 'user', content: prompt }] : prompt
    this.#tokensMax = tokensMax - tokensOf(this.#prompt)
  }

  /** The newest step is always kept. */
  add(messages: readonly ModelMessage[]): void {
    const tokens = tokensOf(messages)
    this.#steps.push({ messages, tokens })
    this.#tokens += tokens
    while (this.#steps.length > 1 && this.#tokens > this.#tokensMax)
      this.#tokens -= this.#steps.shift()!.tokens
  }

  get messages(): ModelMessage[] {
    return [...this.#prompt, ...this.#steps.flatMap(step => step.messages)]
  }
}

function tokensOf(messages: readonly ModelMessage[]): number {
  return Math.ceil(Buffer.byteLength(JSON.stringify(messages)) / BYTES_PER_TOKEN)
}

export type AgentSteps = WorkflowSteps<
  { model: PromiseActorLogic<ModelResponse, object>; tool: PromiseActorLogic<ToolOutput, ToolCall> },
  AgentInput,
  AgentEvent,
  Pick<AgentContext, 'waiting' | 'usage'>,
  NoEvent
>

const TOOL_EVENTS = ['TOOL_APPROVAL', 'TOOL_OUTPUT'] as const

/** Runs the tool calls of a response. Returns the results of refused calls first, and then the others in order. */
function* runTools(
  steps: AgentSteps,
  { calls, refused }: ModelResponse,
  { toolCallConcurrency: concurrency = Number.POSITIVE_INFINITY, approvalMs }: Settings,
): Step<ToolResultPart[]> {
  const waits = calls.filter(isWaiting)
  const runs = calls.filter(call => !isWaiting(call))
  const deadline = approvalMs === undefined ? undefined : Date.now() + approvalMs
  const [ran, answered] = yield* steps.all([
    steps.all(
      runs.map(run => execute(steps, run)),
      { concurrency },
    ),
    resolveWaiting(steps, waits, deadline),
  ])
  const results = new Map([...refused, ...ran, ...answered].map(result => [result.toolCallId, result]))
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
function* resolveWaiting(
  steps: AgentSteps,
  calls: readonly ToolCall[],
  deadline: number | undefined,
): Step<ToolResultPart[]> {
  const waiting = new Map(calls.map(call => [call.toolCallId, call]))
  const results: ToolResultPart[] = []
  while (waiting.size > 0) {
    steps.context.waiting = [...waiting.values()].map(asWaitingCall)
    const event = yield* nextEvent(steps, [...waiting.values()], deadline)
    // The deadline has passed. It applies only to approvals, so calls that wait for an output keep waiting.
    if (event === undefined) {
      for (const call of [...waiting.values()].filter(candidate => candidate.needsApproval)) {
        waiting.delete(call.toolCallId)
        results.push(resultOf(call, denied('nobody approved it in time')))
      }
      continue
    }
    const call = waiting.get(event.toolCallId)
    // The event is for an unknown call, for a call that is already answered, or of the wrong kind.
    if (call === undefined || call.needsApproval !== (event.type === 'TOOL_APPROVAL')) continue
    waiting.delete(call.toolCallId)
    // An output or a denial ends the call. After an approval, a tool without `execute` goes on to wait for its output.
    // Any other approved tool runs now, while a recursive call takes the events for the remaining calls.
    if (event.type === 'TOOL_OUTPUT') results.push(resultOf(call, modelOutput(event.output)))
    else if (!event.approved) results.push(resultOf(call, denied(event.reason)))
    else if (call.isAnsweredOutside) waiting.set(call.toolCallId, { ...call, needsApproval: false })
    else {
      const others = [...waiting.values()]
      steps.context.waiting = others.map(asWaitingCall)
      const [ran, answered] = yield* steps.all([
        execute(steps, call),
        resolveWaiting(steps, others, deadline),
      ])
      return [...results, ran, ...answered]
    }
  }
  steps.context.waiting = []
  return results
}

function* nextEvent(
  { receive }: AgentSteps,
  calls: readonly ToolCall[],
  deadline: number | undefined,
): Step<Extract<AgentEvent, { toolCallId: string }> | undefined> {
  if (deadline === undefined || !calls.some(call => call.needsApproval)) return yield* receive(TOOL_EVENTS)
  return yield* receive(TOOL_EVENTS, { timeoutMs: Math.max(0, deadline - Date.now()) })
}

function asWaitingCall({ toolCallId, toolName, input, needsApproval, reason }: ToolCall): WaitingCall {
  const why = reason === undefined || !needsApproval ? {} : { reason }
  return { toolCallId, toolName, input, for: needsApproval ? 'approval' : 'output', ...why }
}

function denied(reason: string | undefined): ToolOutput {
  return reason === undefined ? { type: 'execution-denied' } : { type: 'execution-denied', reason }
}

function resultOf({ toolCallId, toolName }: ToolCall, output: ToolOutput): ToolResultPart {
  return { type: 'tool-result', toolCallId, toolName, output }
}

export type ToolOutput = ToolResultPart['output']

export interface ToolCall extends Omit<WaitingCall, 'for'> {
  readonly needsApproval: boolean
  /** Whether its result comes as an event. */
  readonly isAnsweredOutside: boolean
}

export interface ModelResponse {
  readonly usage: LanguageModelUsage
  readonly finishReason: FinishReason
  readonly text: string
  readonly messages: readonly ModelMessage[]
  readonly calls: readonly ToolCall[]
  /** Results of calls that were denied or have an invalid input. */
  readonly refused: readonly ToolResultPart[]
  readonly output?: unknown
  /** Why the response does not match the `output` schema. */
  readonly [STORED_NAME.invalidOutput]?: string
}

export async function callModel(settings: Settings, call: ActivityCall): Promise<ModelResponse> {
  const retries = new Retries(call)
  try {
    const { messages } = call.input as { messages: ModelMessage[] }
    const model = withOwnIds(settings.model, call.idempotencyKey, new Map())
    const { step, output = step.text } = await generateStep(
      { ...settings, model },
      { messages, signal: call.signal },
    )
    const { parts, calls } = recordStep(step, settings)
    const converted = await modelMessages({ role: 'assistant', parts: [...parts] }, settings.tools, call.log)
    const results = converted.flatMap(message => (message.role === 'tool' ? message.content : []))
    return {
      usage: step.usage,
      finishReason: step.finishReason,
      text: step.text,
      messages: converted.filter(message => message.role === 'assistant'),
      refused: results.filter(result => result.type === 'tool-result'),
      calls: calls.map(({ toolCallId, toolName, state, runner }) => ({
        toolCallId,
        toolName,
        input: toolPart(parts, toolCallId)?.input,
        needsApproval: state === 'approval',
        isAnsweredOutside: runner !== 'execute',
      })),
      // Only a response without tool calls is a final answer.
      ...(calls.length + results.length === 0 && { output }),
    }
  } catch (error) {
    if (!NoObjectGeneratedError.isInstance(error)) {
      const failure = new ModelCallError(error)
      throw retries.allowAnother(settings, error) ? failure : failure.asFinal()
    }
    const empty = { text: '', messages: [], calls: [], refused: [] }
    return {
      ...empty,
      usage: error.usage ?? noUsage(),
      finishReason: 'stop',
      [STORED_NAME.invalidOutput]: mismatchOf(error),
    }
  }
}

export function toolOptions({ timeout }: Settings): ActivityOptions {
  const toolMs = typeof timeout === 'object' ? timeout.toolMs : undefined
  return { retry: { attempts: TOOL_ATTEMPTS }, attemptMs: toolMs ?? ATTEMPT_MS }
}

export async function callTool(settings: Settings, attempt: ActivityCall): Promise<ToolOutput> {
  const call = attempt.input as ToolCall
  const { actor, services, log } = attempt
  const progress = new ToolProgress(attempt, call.toolCallId)
  try {
    const scope = { actor, services, log, metadata: undefined, messages: [] }
    const output = await executeTool(settings, attempt, call, scope, progress)
    return (
      (await settings.tools?.[call.toolName]?.toModelOutput?.({ ...call, output })) ?? modelOutput(output)
    )
  } catch (error) {
    if (attempt.signal.aborted) throw error
    return failed(error)
  } finally {
    progress.close()
  }
}

function failed(error: unknown): ToolOutput {
  return { type: 'error-text', value: error instanceof Error ? error.message : String(error) }
}

function modelOutput(output: unknown): ToolOutput {
  if (typeof output === 'string') return { type: 'text', value: output }
  return { type: 'json', value: asJson(output) as JSONValue }
}
