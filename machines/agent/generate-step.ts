/** One request to the model through the SDK, streamed or not. Tools are offered and approved here, but not executed. */
import {
  generateText,
  getChunkTimeoutMs,
  getFirstChunkTimeoutMs,
  isStepCount,
  type ModelMessage,
  type NoObjectGeneratedError,
  streamText,
  type ToolSet,
} from 'ai'
import type { ActivityCall } from '../../actors/model/logic.js'
import { withOwnIds } from './call-ids.js'
import type { LiveText } from './live-text.js'
import { type Settings, sdkSettings } from './settings.js'
import type { SdkStep } from './step-parts.js'

export interface Generated {
  readonly step: SdkStep
  /** Whether the model needs no further step. */
  readonly isLast: boolean
  /** Structured output, of a last step. */
  readonly output?: unknown
}

/** @param live gets the text as it arrives; without it the request is not streamed */
export async function generateStep(
  settings: Settings,
  messages: ModelMessage[],
  { signal, idempotencyKey }: ActivityCall,
  live?: LiveText,
): Promise<Generated> {
  const { model, tools = {}, timeout } = settings
  const request = {
    ...sdkSettings(settings),
    model: withOwnIds(model, idempotencyKey),
    tools: Object.fromEntries(
      Object.entries(tools).map(([name, tool]) => [name, { ...tool, execute: undefined }]),
    ) as ToolSet,
    messages,
    stopWhen: isStepCount(1),
    maxRetries: 0,
    abortSignal: signal,
  }
  if (live === undefined) {
    const result = await generateText(request)
    return generated(settings, result.finalStep, result)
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
    if (part.type === 'text-delta') live.append('text', part.id, part.text)
    else if (part.type === 'reasoning-delta') live.append('reasoning', part.id, part.text)
    else if (part.type === 'error') error ??= part.error
    else if (part.type === 'abort') error ??= new Error(part.reason ?? 'the model call was aborted')
  }
  if (error !== undefined) throw error
  const step = await result.finalStep
  if (step.finishReason === 'other' && step.rawFinishReason === undefined)
    throw new Error("the model's stream ended before the response was complete")
  return generated(settings, step, result)
}

async function generated(
  settings: Settings,
  step: SdkStep,
  result: { readonly output: unknown },
): Promise<Generated> {
  const { finishReason, toolCalls, content, text } = step
  if (finishReason === 'error') throw new Error("the model's response ended with the finish reason 'error'")
  const answered = new Set(
    content.map(one => (one.type === 'tool-result' || one.type === 'tool-error') && one.toolCallId),
  )
  const needsResults = toolCalls.some(one => one.providerExecuted !== true || !answered.has(one.toolCallId))
  // As in the SDK, the tool calls of an answer that was cut off are not executed.
  if (needsResults) return { step, isLast: finishReason !== 'stop' && finishReason !== 'tool-calls' }
  const hasOutput = settings.output !== undefined && (finishReason === 'stop' || text !== '')
  return { step, isLast: true, ...(hasOutput && { output: await result.output }) }
}

export function mismatchOf({ message, cause }: NoObjectGeneratedError): string {
  return cause instanceof Error ? `${message} ${cause.message}` : message
}
