/** One request to the model through the SDK, streamed or not. Tools are offered and approved here, but not executed. */
import {
  generateText,
  getChunkTimeoutMs,
  getFirstChunkTimeoutMs,
  isStepCount,
  type ModelMessage,
  type NoObjectGeneratedError,
  type PrepareStepFunction,
  streamText,
  type ToolSet,
} from 'ai'
import type { LiveText } from './live-text.ts'
import { isDeferred } from './model-messages.ts'
import { withCallsAsText } from './refusals.ts'
import { type Settings, sdkSettings } from './settings.ts'
import type { SdkStep } from './step-parts.ts'

export interface Generated {
  readonly step: SdkStep
  /** Whether the model needs no further step. */
  readonly isLast: boolean
  /** Structured output, of a last step. */
  readonly output?: unknown
}

export interface StepRequest {
  readonly messages: ModelMessage[]
  readonly signal: AbortSignal
  /** The steps of the answer so far. */
  readonly earlier?: readonly SdkStep[]
  /** Gets the response as it arrives; without it the request is not streamed. */
  readonly live?: LiveText
  /** The ids of the tool calls to send as plain text. */
  readonly plainCallIds?: ReadonlySet<string>
}

export async function generateStep(
  settings: Settings,
  { messages, signal, earlier = [], live, plainCallIds }: StepRequest,
): Promise<Generated> {
  const { model, tools = {}, timeout } = settings
  const request = {
    ...sdkSettings(settings),
    model,
    tools: Object.fromEntries(
      Object.entries(tools).map(([name, tool]) => [name, { ...tool, execute: undefined }]),
    ) as ToolSet,
    messages,
    prepareStep: sendingCallsAsText(allowingAnswerWithoutTools(settings), plainCallIds),
    stopWhen: isStepCount(1),
    maxRetries: 0,
    abortSignal: signal,
  }
  if (live === undefined) {
    const result = await generateText(request)
    return generated(settings, earlier, result.finalStep, result)
  }
  const result = streamText({
    ...request,
    timeout: { firstChunkMs: getFirstChunkTimeoutMs(timeout), chunkMs: getChunkTimeoutMs(timeout) },
    // Errors are read from the stream; by default the SDK prints them too.
    onError: () => {},
  })
  let error: unknown
  // Read to the end after an error too: the tokens used come last.
  for await (const part of result.stream) {
    if (part.type === 'error') error ??= part.error
    else if (part.type === 'abort') error ??= new Error(part.reason ?? 'the model call was aborted')
    else live.add(part, tools)
  }
  if (error !== undefined) throw error
  const step = await result.finalStep
  // If the stream ends before the provider has given a finish reason, the SDK reports 'other' without a raw reason.
  if (step.finishReason === 'other' && step.rawFinishReason === undefined) throw new Error(INTERRUPTED)
  return generated(settings, earlier, step, result)
}

/**
 * Returns a `prepareStep` that resets `toolChoice` to 'auto' in a step that offers no tool. With 'required', the SDK
 * would refuse every answer in such a step.
 */
function allowingAnswerWithoutTools(settings: Settings): PrepareStepFunction<ToolSet> {
  // The caller's function adds the agent's scope to the options.
  const prepareStep = settings.prepareStep as PrepareStepFunction<ToolSet> | undefined
  return async options => {
    const prepared = await prepareStep?.(options)
    const offered = prepared?.activeTools ?? settings.activeTools ?? Object.keys(settings.tools ?? {})
    const choice = prepared?.toolChoice ?? settings.toolChoice
    const mustCall = choice === 'required' || typeof choice === 'object'
    return mustCall && offered.length === 0 ? { ...prepared, toolChoice: 'auto' } : prepared
  }
}

/** Calls become text only after the user's `prepareStep`, which may look for their parts in order to redact them. */
function sendingCallsAsText(
  prepareStep: PrepareStepFunction<ToolSet>,
  ids: ReadonlySet<string> | undefined,
): PrepareStepFunction<ToolSet> {
  if (!ids?.size) return prepareStep
  return async options => {
    const prepared = await prepareStep(options)
    return { ...prepared, messages: withCallsAsText(prepared?.messages ?? options.messages, ids) }
  }
}

const INTERRUPTED = "the model's stream ended before the response was complete"

/** Decides whether a step is the last of its answer. Throws if the response was interrupted or has failed. */
async function generated(
  settings: Settings,
  earlier: readonly SdkStep[],
  step: SdkStep,
  result: { readonly output: unknown },
): Promise<Generated> {
  const { finishReason, text } = step
  if (finishReason === 'interrupted') throw new Error(INTERRUPTED)
  if (finishReason === 'error') throw new Error("the model's response ended with the finish reason 'error'")
  const content = [...earlier, step].flatMap(step => step.content)
  // The ids of the calls that have a result or an error, or that were denied. An approved call still has to run. All
  // other parts add `false`, which matches no id.
  const resolved = new Set(
    content.map(part => {
      if (part.type === 'tool-approval-response') return !part.approved && part.toolCall.toolCallId
      return (part.type === 'tool-result' || part.type === 'tool-error') && part.toolCallId
    }),
  )
  const ownCalls = step.toolCalls.filter(call => call.providerExecuted !== true)
  // As in the SDK, the tool calls of a response that was cut off are not executed.
  const isCutOff = finishReason !== 'stop' && finishReason !== 'tool-calls'
  if (isCutOff && ownCalls.some(call => !resolved.has(call.toolCallId))) return { step, isLast: true }
  const awaitsProvider = content.some(
    part =>
      part.type === 'tool-call' &&
      !resolved.has(part.toolCallId) &&
      isDeferred(settings.tools?.[part.toolName]),
  )
  const awaitsApproval = step.content.some(part => part.type === 'tool-approval-request' && !part.isAutomatic)
  if (ownCalls.length > 0 || awaitsProvider || awaitsApproval) return { step, isLast: false }
  // `generateText` parses the output only under this condition, and reading its `output` throws otherwise. A response
  // that was cut off is parsed too, if it has some text. A streamed response is treated in the same way here.
  const hasOutput =
    settings.output !== undefined &&
    (finishReason === 'stop' || (finishReason !== 'tool-calls' && text !== ''))
  return { step, isLast: true, ...(hasOutput && { output: await result.output }) }
}

/** Says why a response does not match the `output` schema. */
export function mismatchOf({ message, cause }: NoObjectGeneratedError): string {
  return cause instanceof Error ? `${message} ${cause.message}` : message
}
