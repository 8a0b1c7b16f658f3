/** The activity `edit`: checks the input that an approver has given to a call, as that of the model was checked. */
import { isDeepStrictEqual } from 'node:util'
import type { ModelMessage } from 'ai'
import type { ActivityCall } from '../../actors/model/logic.js'
import { contentProblem } from './inputs.js'
import { asJson, piecesOf, toolPart } from './messages.js'
import type { Settings } from './settings.js'
import type { CheckedEdit, ToolInput } from './state.js'
import { errorText } from './step-parts.js'
import { checkedContext, lastStepOf } from './tool-call.js'
import { parsedInput, storedInput } from './tool-input.js'

export async function checkEdit(given: Settings, call: ActivityCall): Promise<CheckedEdit> {
  const { history, settings, parts, messages } = await lastStepOf(given, call)
  const { toolCallId, toolName, input: edited } = call.input as ToolInput
  if (toolPart(parts, toolCallId)?.providerExecuted)
    return { problem: `the provider runs '${toolName}' itself, and takes no other input` }
  try {
    // Schemas are written for what a model sends, but an approver may copy a parsed date from the waiting call.
    const json: unknown = JSON.parse(JSON.stringify(edited, finiteOnly))
    const input = await parsedInput(settings, toolName, json)
    const stored = storedInput(input, json)
    const step = piecesOf(history.data.messages.slice(-1)).at(-1)
    const problem =
      contentProblem('with this input the step', [step, stored], settings) ??
      (await conversionProblem(settings, toolName, json, input)) ??
      (await denialOf(settings, { toolCallId, toolName, input }, messages))
    return problem === undefined ? stored : { problem }
  } catch (error) {
    return { problem: errorText(error) }
  }
}

/** JSON would turn `NaN` and an invalid date into null, which a schema may accept. */
function finiteOnly(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const given = this[key]
  if ((typeof given === 'number' || given instanceof Date) && !Number.isFinite(Number(given)))
    throw new TypeError(`'${key}' of the input is ${given}`)
  return value
}

/** An approver sees a parsed input. A schema that turns euros into cents would convert the edited cents again. */
async function conversionProblem(
  settings: Settings,
  toolName: string,
  edited: unknown,
  input: unknown,
): Promise<string | undefined> {
  const again = await parsedInput(settings, toolName, asJson(input)).catch(() => input)
  if (isDeepStrictEqual(asJson(again), asJson(input)) && !changesNumber(edited, asJson(input)))
    return undefined
  return `the schema of '${toolName}' would convert these values again: deny the call, and give the right input as the reason`
}

/** Parsing twice does not show a conversion whose result the schema refuses or caps. */
function changesNumber(before: unknown, after: unknown): boolean {
  if (typeof before === 'number') return typeof after === 'number' && before !== after
  if (typeof before !== 'object' || before === null) return false
  return Object.entries(before).some(([key, value]) => changesNumber(value, Object(after)[key]))
}

/** What `toolApproval` denies, no person can approve. */
async function denialOf(
  settings: Settings,
  call: ToolInput,
  messages: ModelMessage[],
): Promise<string | undefined> {
  const { toolApproval, tools, toolsContext = {}, runtimeContext = {} } = settings
  const { toolCallId, toolName, input } = call
  const toolCall = { type: 'tool-call', ...call }
  let status: unknown =
    typeof toolApproval === 'function'
      ? await toolApproval({ toolCall, tools, toolsContext, messages, runtimeContext } as never)
      : toolApproval?.[toolName]
  if (typeof status === 'function') {
    const toolContext = await checkedContext(tools?.[toolName], toolsContext[toolName])
    status = await status(input, { toolCallId, messages, toolContext, runtimeContext })
  }
  const { type = status, reason } = Object(status)
  return type === 'denied' ? `toolApproval denies this input${reason ? `: ${reason}` : ''}` : undefined
}
