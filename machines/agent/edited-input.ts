/** The activity `edit`: checks the input that an approver has given to a call, as that of the model was checked. */
import type { ModelMessage } from 'ai'
import type { ActivityCall } from '#actors/model/logic.ts'
import { contentProblem, isRecord } from './inputs.ts'
import { piecesOf, toolPart } from './messages.ts'
import type { Settings } from './settings.ts'
import type { CheckedEdit, ToolInput } from './state.ts'
import { errorText } from './step-parts.ts'
import { checkedContext, lastStepOf } from './tool-call.ts'
import { inputAsJson, parsedInput, storedInput } from './tool-input.ts'

export async function checkEdit(given: Settings, call: ActivityCall): Promise<CheckedEdit> {
  const { history, settings, parts, messages } = await lastStepOf(given, call)
  const { toolCallId, toolName, input: edited } = call.input as ToolInput
  if (toolPart(parts, toolCallId)?.providerExecuted)
    return { problem: `the provider runs '${toolName}' itself, and takes no other input` }
  try {
    // Schemas are written for what a model sends, but an approver may copy a parsed date from the waiting call.
    const json: unknown = JSON.parse(JSON.stringify(edited, losslessOnly))
    const input = await parsedInput(settings, toolName, json)
    const stored = storedInput(input, json)
    // The input will be stored in the answer's last step, so the size limit applies to both together.
    const step = piecesOf(history.data.messages.slice(-1)).at(-1)
    const problem =
      contentProblem('with this input the step', [step, stored], settings) ??
      conversionProblem(json, inputAsJson(input)) ??
      (await denialOf(settings, { toolCallId, toolName, input }, messages))
    return problem === undefined ? stored : { problem }
  } catch (error) {
    return { problem: errorText(error) }
  }
}

/**
 * A JSON replacer that refuses values which JSON would distort. JSON turns `NaN` and an invalid date into null, and a
 * Map or Set into `{}`, and a schema might accept those.
 */
function losslessOnly(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const given = this[key]
  if ((typeof given === 'number' || given instanceof Date) && !Number.isFinite(Number(given)))
    throw new TypeError(`'${key}' of the input is ${given}`)
  if (value instanceof Map || value instanceof Set)
    throw new TypeError(`'${key}' of the input is a ${value.constructor.name}, which has no JSON form`)
  return value
}

/**
 * Returns a problem unless every edited value reaches the tool as it was given. The schema may only add fields. The
 * reason is that an approver sees a parsed input, so a schema that turns euros into cents would convert the edited
 * cents again. Both arguments are JSON values.
 */
function conversionProblem(given: unknown, parsed: unknown, path = 'input'): string | undefined {
  if (given === parsed) return undefined
  const hasSameShape = Array.isArray(given)
    ? Array.isArray(parsed) && parsed.length === given.length
    : isRecord(given) && isRecord(parsed)
  if (hasSameShape)
    return Object.entries(Object(given))
      .map(([key, value]) => conversionProblem(value, Object(parsed)[key], `${path}.${key}`))
      .find(problem => problem !== undefined)
  const change = parsed === undefined ? `drop ${path}` : `convert ${path} to ${JSON.stringify(parsed)}`
  return `the tool's schema would ${change}: give an input that it keeps, or deny the call with the right input as the reason`
}

/** Returns a problem if the setting `toolApproval` denies the edited input. No person can approve such an input. */
async function denialOf(
  settings: Settings,
  call: ToolInput,
  messages: ModelMessage[],
): Promise<string | undefined> {
  const { toolApproval, tools, toolsContext = {}, runtimeContext = {} } = settings
  const { toolCallId, toolName, input } = call
  const toolCall = { type: 'tool-call', ...call }
  // `toolApproval` is one function for all tools, or an object with a status or a function for each tool.
  let status: unknown =
    typeof toolApproval === 'function'
      ? await toolApproval({ toolCall, tools, toolsContext, messages, runtimeContext } as never)
      : toolApproval?.[toolName]
  if (typeof status === 'function') {
    const toolContext = await checkedContext(tools?.[toolName], toolsContext[toolName])
    status = await status(input, { toolCallId, messages, toolContext, runtimeContext })
  }
  // A status is a string such as 'denied', or an object with a `type` and a `reason`.
  const { type = status, reason } = Object(status)
  return type === 'denied' ? `toolApproval denies this input${reason ? `: ${reason}` : ''}` : undefined
}
