/** Model and tool calls with the inputs and results that agents recorded before format 4. */

import type { FinishReason, LanguageModelUsage } from 'ai'
import { type JSONValue, type ModelMessage, NoObjectGeneratedError, type ToolResultPart } from 'ai'
import type { ActivityCall } from '../../../actors/logic.js'
import { generateStep, misfitOf } from '../generate-step.js'
import { modelMessages } from '../history.js'
import { asJson, toolPart } from '../messages.js'
import { ModelCallError } from '../model-error.js'
import type { Settings } from '../settings.js'
import { recordStep } from '../step-parts.js'
import { executeTool } from '../tool-call.js'
import type { WaitingCall } from '../types.js'
import { noUsage } from '../usage.js'

export type ToolOutput = ToolResultPart['output']

export interface ToolCall extends Omit<WaitingCall, 'for'> {
  readonly needsApproval: boolean
  /** Whether its result comes as an event. */
  readonly isAnsweredOutside: boolean
}

export interface ModelAnswer {
  readonly usage: LanguageModelUsage
  readonly finishReason: FinishReason
  readonly text: string
  readonly messages: readonly ModelMessage[]
  readonly calls: readonly ToolCall[]
  /** Results of calls that were denied or have an invalid input. */
  readonly refused: readonly ToolResultPart[]
  readonly output?: unknown
  /** Why the answer does not fit the setting `output`. */
  readonly misfit?: string
}

export async function callModel(settings: Settings, call: ActivityCall): Promise<ModelAnswer> {
  try {
    const { messages } = call.input as { messages: ModelMessage[] }
    const { step, output = step.text } = await generateStep(settings, messages, call)
    const { parts, calls } = recordStep(step, settings)
    const said = await modelMessages([{ id: '', role: 'assistant', parts: [...parts] }], settings.tools)
    const results = said.flatMap(one => (one.role === 'tool' ? one.content : []))
    return {
      usage: step.usage,
      finishReason: step.finishReason,
      text: step.text,
      messages: said.filter(one => one.role === 'assistant'),
      refused: results.filter(one => one.type === 'tool-result'),
      calls: calls.map(({ toolCallId, toolName, state, runner }) => ({
        toolCallId,
        toolName,
        input: toolPart(parts, toolCallId)?.input,
        needsApproval: state === 'approval',
        isAnsweredOutside: runner !== 'execute',
      })),
      ...(calls.length + results.length === 0 && { output }),
    }
  } catch (error) {
    if (!NoObjectGeneratedError.isInstance(error)) throw new ModelCallError(error)
    const empty = { text: '', messages: [], calls: [], refused: [] }
    return { ...empty, usage: error.usage ?? noUsage(), finishReason: 'stop', misfit: misfitOf(error) }
  }
}

export async function callTool(settings: Settings, attempt: ActivityCall): Promise<ToolOutput> {
  const call = attempt.input as ToolCall
  try {
    const output = await executeTool(settings, attempt, [])
    return (
      (await settings.tools?.[call.toolName]?.toModelOutput?.({ ...call, output })) ?? modelOutput(output)
    )
  } catch (error) {
    if (attempt.signal.aborted) throw error
    return failed(error)
  }
}

export function failed(error: unknown): ToolOutput {
  return { type: 'error-text', value: error instanceof Error ? error.message : String(error) }
}

export function modelOutput(output: unknown): ToolOutput {
  if (typeof output === 'string') return { type: 'text', value: output }
  return { type: 'json', value: asJson(output) as JSONValue }
}
