/** One tool call as an activity. It is repeated only after a crash: as in the SDK, the model is told of errors and time-outs. */
import { asSchema, getToolTimeoutMs, type ModelMessage, type ToolSet } from 'ai'
import { normalize, toErrorValue } from '../../actors/codec/codec.js'
import type { ActivityCall, ActivitySource } from '../../actors/model/logic.js'
import { activityPolicy } from '../invoke/activity-policy.js'
import { modelMessages, readHistory } from './history.js'
import { asJson } from './messages.js'
import { notify, type Settings } from './settings.js'
import { actorOf, type ToolInput } from './state.js'

/** Default time for one attempt of a model call or a tool call. */
export const ATTEMPT_MS = 600_000
export const TOOL_ATTEMPTS = 5

export function toolSource(settings: Settings, name: string): ActivitySource {
  const policy = activityPolicy({
    retry: { attempts: TOOL_ATTEMPTS, nonRetryable: ['ToolFailed', 'Timeout'] },
    attemptMs: getToolTimeoutMs(settings.timeout, name) ?? ATTEMPT_MS,
  })
  return { kind: 'activity', run: call => callTool(settings, call), policy }
}

async function callTool(given: Settings, call: ActivityCall): Promise<unknown> {
  const { answer, initial, steps } = readHistory(call, given.historyTokens)
  const settings = { ...given, ...answer.prepared }
  const { toolCallId, toolName, input } = call.input as ToolInput
  const messages = await modelMessages([...initial, ...steps.slice(0, -1)], settings.tools)
  const toolCall = { type: 'tool-call', toolCallId, toolName, input }
  const event = { callId: answer.id, toolCall, messages, toolContext: settings.toolsContext?.[toolName] }
  await notify(settings.onToolExecutionStart, event)
  const began = performance.now()
  const notifyEnd = (result: object) =>
    notify(settings.onToolExecutionEnd, {
      ...event,
      toolOutput: { ...toolCall, ...result },
      toolExecutionMs: performance.now() - began,
    })
  try {
    const output = await executeTool(settings, call, messages)
    const tool = settings.tools![toolName]!
    const stored = tool.toModelOutput === undefined ? asJson(output) : storable(output)
    // It runs before every later model call, so an output that it throws on must not be recorded.
    await tool.toModelOutput?.({ toolCallId, input, output: stored })
    await notifyEnd({ type: 'tool-result', output })
    return stored
  } catch (error) {
    await notifyEnd({ type: 'tool-error', error })
    // Interrupted by a stop of the runtime, it is repeated after the next start.
    if (call.signal.aborted) throw error
    const failed = Object.assign(new Error(toErrorValue(error).message), { name: 'ToolFailed' })
    // The log shows where the tool threw.
    if (error instanceof Error) failed.stack = error.stack
    throw failed
  }
}

/** Keeps bytes and dates if the codec can store the whole value. */
function storable(output: unknown): unknown {
  try {
    return normalize(output) ?? null
  } catch {
    return asJson(output)
  }
}

export async function executeTool(
  { tools, toolsContext }: Settings,
  call: ActivityCall,
  messages: ModelMessage[],
): Promise<unknown> {
  const { toolCallId, toolName, input } = call.input as ToolInput
  const tool = tools?.[toolName]
  if (tool?.execute === undefined) throw new Error(`tool '${toolName}' is no longer available`)
  const context = await checkedContext(tool, toolsContext?.[toolName])
  const options = { toolCallId, messages, abortSignal: call.signal, context, actor: actorOf(call) }
  const output: unknown = tool.execute(input, options)
  if (typeof output !== 'object' || output === null || !(Symbol.asyncIterator in output)) return output
  // All but the last are preliminary results.
  let last: unknown
  for await (const one of output as AsyncIterable<unknown>) last = one
  return last
}

async function checkedContext({ contextSchema }: ToolSet[string], context: unknown): Promise<unknown> {
  const checked = contextSchema && (await asSchema(contextSchema).validate?.(context))
  if (checked?.success === false) throw checked.error
  return checked ? checked.value : context
}
