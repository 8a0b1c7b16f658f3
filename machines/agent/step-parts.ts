/** Converts the SDK's result of a step into the message parts that are stored, and those back into a result. */
import { getToolName, isToolUIPart, type StepResult, type ToolSet, toUIMessageChunk } from 'ai'
import { toErrorValue } from '../../actors/codec/codec.js'
import {
  asJson,
  type Part,
  type ToolPart,
  type ToolUpdate,
  textOf,
  toolPart,
  withUpdate,
} from './messages.js'
import type { Settings } from './settings.js'
import { addUsage, noUsage, type OpenCall, type RecordedStep } from './state.js'

export type SdkStep = StepResult<ToolSet>
type Content = SdkStep['content'][number]

export function recordStep({ content, usage }: SdkStep, settings: Settings): RecordedStep {
  let parts = content.flatMap(one => partOf(one, settings.tools) ?? [])
  const updates: ToolUpdate[] = []
  for (const update of content.flatMap(one => updateOf(one) ?? [])) {
    if (toolPart(parts, update.toolCallId) === undefined) updates.push(update)
    else parts = withUpdate(parts, update)
  }
  const calls = parts.filter(isToolUIPart).flatMap(part => openCallOf(part, settings) ?? [])
  return { parts, calls, updates, tokens: [usage.inputTokens ?? 0, usage.outputTokens ?? 0] }
}

function partOf(content: Content, tools: ToolSet | undefined): Part | undefined {
  switch (content.type) {
    case 'text':
    case 'reasoning':
      if (content.text === '' && content.providerMetadata === undefined) return undefined
      return asJson({ ...content, state: 'done' }) as Part
    case 'file':
    case 'reasoning-file':
    case 'source':
    case 'custom':
      // These parts have the same form as their chunks.
      return asJson(toUIMessageChunk(content, { sendSources: true })) as Part
    case 'tool-call': {
      const { toolName, toolCallId, input, title, toolMetadata, providerExecuted, providerMetadata } = content
      const isDynamic = tools?.[toolName] === undefined || tools[toolName].type === 'dynamic'
      const name = isDynamic ? { type: 'dynamic-tool', toolName } : { type: `tool-${toolName}` }
      const details = asJson({
        title,
        toolMetadata,
        providerExecuted,
        callProviderMetadata: providerMetadata,
      })
      // Providers refuse a history with a call whose input could not be parsed.
      const usable = content.invalid === true && typeof input !== 'object' ? {} : input
      return { ...name, toolCallId, state: 'input-available', input: usable, ...(details as object) } as Part
    }
    default:
      return undefined
  }
}

function updateOf(content: Content): ToolUpdate | undefined {
  if (content.type === 'tool-result' || content.type === 'tool-error') {
    const { toolCallId, providerMetadata: resultProviderMetadata } = content
    const result =
      content.type === 'tool-result'
        ? { state: 'output-available', output: content.output ?? null }
        : { state: 'output-error', errorText: errorText(content.error) }
    return asJson({ toolCallId, ...result, resultProviderMetadata }) as ToolUpdate
  }
  if (content.type !== 'tool-approval-request' && content.type !== 'tool-approval-response') return undefined
  const { toolCallId, providerExecuted } = content.toolCall
  const id = providerExecuted === true ? content.approvalId : toolCallId
  const { reason } = content
  const decision =
    content.type === 'tool-approval-request'
      ? {
          state: 'approval-requested',
          approval: { id, requestReason: reason, isAutomatic: content.isAutomatic },
        }
      : {
          state: content.approved ? 'approval-responded' : 'output-denied',
          approval: { approved: content.approved, reason },
        }
  return asJson({ toolCallId, ...decision }) as ToolUpdate
}

function errorText(error: unknown): string {
  if (typeof error === 'string') return error
  return error instanceof Error ? toErrorValue(error).message : JSON.stringify(error)
}

function openCallOf(part: ToolPart, { tools, actors = {} }: Settings): OpenCall | undefined {
  if (part.state.startsWith('output-')) return undefined
  const toolName = getToolName(part)
  const state = part.state === 'approval-requested' ? 'approval' : 'ready'
  const call = { toolCallId: part.toolCallId, toolName, state } as const
  if (part.providerExecuted === true)
    return state === 'approval' ? { ...call, runner: 'provider' } : undefined
  if (Object.hasOwn(actors, toolName)) return { ...call, runner: 'actor' }
  return { ...call, runner: tools?.[toolName]?.execute === undefined ? 'event' : 'execute' }
}

/** A recorded step for `stopWhen`, `prepareStep` and callbacks. Request, response and timings are not recorded. */
export function restoreStep(
  parts: readonly Part[],
  [inputTokens, outputTokens]: RecordedStep['tokens'],
  stepNumber: number,
): SdkStep {
  const content = parts.flatMap(contentOf)
  const toolCalls = content.filter(one => one.type === 'tool-call')
  const toolResults = content.filter(one => one.type === 'tool-result')
  const step: Partial<SdkStep> = {
    stepNumber,
    content,
    text: textOf(parts),
    reasoningText: textOf(parts, 'reasoning') || undefined,
    toolCalls,
    staticToolCalls: toolCalls.filter(one => one.dynamic !== true),
    dynamicToolCalls: toolCalls.filter(one => one.dynamic === true),
    toolResults,
    staticToolResults: toolResults.filter(one => one.dynamic !== true),
    dynamicToolResults: toolResults.filter(one => one.dynamic === true),
    finishReason: 'tool-calls',
    usage: addUsage(noUsage(), { ...noUsage(), inputTokens, outputTokens }),
  }
  return step as SdkStep
}

function contentOf(part: Part): Content[] {
  if (part.type === 'text' || part.type === 'reasoning') return [{ type: part.type, text: part.text }]
  if (!isToolUIPart(part)) return []
  const { toolCallId, input, state } = part
  const call = { toolCallId, toolName: getToolName(part), input, dynamic: part.type === 'dynamic-tool' }
  return [
    { type: 'tool-call', ...call },
    ...(state === 'output-available' ? [{ type: 'tool-result', ...call, output: part.output }] : []),
    ...(state === 'output-error' ? [{ type: 'tool-error', ...call, error: part.errorText }] : []),
  ] as Content[]
}
