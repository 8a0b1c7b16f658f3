/**
 * Evaluates `stopWhen`. A condition either is a limit, such as a number of steps, or waits for something that the model does. Conditions are
 * opaque functions, so the two are told apart by asking again without what the model did.
 */
import { isStepCount, isToolUIPart, type StopCondition, type ToolSet } from 'ai'
import type { ActivityCall } from '#actors/model/logic.ts'
import { type Part, recordOf, toolPart, withUpdate } from './messages.ts'
import { notify, type Settings } from './settings.ts'
import type { ModelResult, RecordedStep } from './state.ts'
import { restoreStep, type SdkStep } from './step-parts.ts'

const DEFAULT_STEPS_MAX = 20
export const DEFAULT_STOP: StopCondition<ToolSet> = isStepCount(DEFAULT_STEPS_MAX)

export async function isStopped({ stopWhen = DEFAULT_STOP }: Settings, steps: SdkStep[]): Promise<boolean> {
  return (await Promise.all([stopWhen].flat().map(isMet => isMet({ steps })))).some(Boolean)
}

/** Whether the default of `stopWhen` has ended an answer, and no condition of the agent's author is met. */
export async function isAtDefaultLimit(settings: Settings, steps: SdkStep[]): Promise<boolean> {
  // `prepareCall` gets the default, and may return it in a list with other conditions.
  const conditions = [settings.stopWhen ?? DEFAULT_STOP].flat()
  if (steps.length !== DEFAULT_STEPS_MAX || !conditions.includes(DEFAULT_STOP)) return false
  const stopWhen = conditions.filter(condition => condition !== DEFAULT_STOP)
  return !(await isStopped({ ...settings, stopWhen }, steps))
}

export const AT_DEFAULT_LIMIT = `an answer has ended at the default limit of ${DEFAULT_STEPS_MAX} steps: set stopWhen to allow more, as in isStepCount(50)`

/** Warns of an answer that has ended at the default limit, and so usually has no text. */
export async function warnOfDefaultLimit(
  { onWarning }: Settings,
  steps: readonly SdkStep[],
  log: ActivityCall['log'],
): Promise<void> {
  log.warn({}, AT_DEFAULT_LIMIT)
  const model = steps.at(-1)?.model
  const warnings = [{ type: 'other', message: AT_DEFAULT_LIMIT }]
  await notify(onWarning, { provider: model?.provider, model: model?.modelId, warnings }, log)
}

/**
 * Returns whether a condition of `stopWhen` is met because of these parts of a step. The condition must be met with the
 * parts, but neither with an empty step nor with the same number of other calls.
 * @param earlier the steps before that step
 */
export async function isStoppedBy(
  { stopWhen = [] }: Settings,
  earlier: readonly SdkStep[],
  step: SdkStep,
  parts: readonly Part[],
): Promise<boolean> {
  const { usage, runtimeContext, toolsContext } = step
  const isMet = async (condition: StopCondition<ToolSet>, parts: readonly Part[]) => {
    const last = {
      ...restoreStep({ parts, messages: [] }, [0, 0], earlier.length),
      usage,
      runtimeContext,
      toolsContext,
    }
    try {
      return await condition({ steps: [...earlier, last] })
    } catch {
      // The condition reads something that this step lacks. If it also fails on the whole step, `isStopped` reports
      // that.
      return false
    }
  }
  // The same calls under a made-up tool name. A condition that only counts calls is met by these too.
  const otherCalls = parts
    .filter(isToolUIPart)
    .map(part => ({ ...part, type: 'tool-?', input: {}, output: {} }) as Part)
  for (const condition of [stopWhen].flat())
    if (
      (await isMet(condition, parts)) &&
      !(await isMet(condition, [])) &&
      !(await isMet(condition, otherCalls))
    )
      return true
  return false
}

const NO_ANSWER_TOOL =
  "a tool without execute waits for TOOL_OUTPUT. If it is to end the agent, set toolChoice: 'required' and name it in stopWhen; " +
  'if it is to wait, give it an outputSchema'

/**
 * Closes the calls of answer tools. An answer tool is one that the model calls to give its final answer: nothing runs
 * it, it declares no output, `stopWhen` names it, and `toolChoice` is 'required'. If any of that is missing, a program
 * may be about to send the tool's output, so the call stays open.
 *
 * A closed call gets null as its result, since providers refuse a history with a call that has none.
 */
export async function withAnswers(
  settings: Settings,
  earlier: readonly SdkStep[],
  step: SdkStep,
  recorded: RecordedStep,
  log: ActivityCall['log'],
): Promise<RecordedStep> {
  const { toolChoice } = settings
  const mustCall = toolChoice === 'required'
  const answerCalls: string[] = []
  let { parts, calls, record } = recorded
  for (const { toolCallId, toolName, invalid, providerExecuted } of step.toolCalls) {
    const isReady = calls.some(call => call.toolCallId === toolCallId && call.state === 'ready')
    // A call with an invalid input may be an answer too. It already has its error as a result.
    if (providerExecuted || !(isReady || invalid) || !hasNoOutput(settings, toolName)) continue
    const isNamed = await isStoppedBy(settings, earlier, step, [toolPart(parts, toolCallId) ?? []].flat())
    if (isNamed && mustCall) {
      answerCalls.push(toolCallId)
      if (isReady) parts = withUpdate(parts, { toolCallId, state: 'output-available', output: null })
    } else if (isReady && (isNamed || mustCall || typeof toolChoice === 'object'))
      // The settings look as if an answer tool was meant, but the call is going to wait.
      log.warn({ toolName }, NO_ANSWER_TOOL)
  }
  if (answerCalls.length === 0) return recorded
  calls = calls.filter(call => !answerCalls.includes(call.toolCallId))
  return { ...recorded, parts, calls, record: record && { ...record, answerCalls } }
}

function hasNoOutput({ tools = {}, actors = {} }: Settings, name: string): boolean {
  const tool = tools[name]
  return tool !== undefined && !tool.execute && !tool.outputSchema && !Object.hasOwn(actors, name)
}

/** Returns a step's calls of answer tools, or undefined if it has none. */
export function answersIn({ toolCalls }: SdkStep, parts: readonly Part[]): ModelResult['toolCalls'] {
  const ids = recordOf(parts)?.answerCalls
  if (ids === undefined) return undefined
  return toolCalls
    .filter(call => ids.includes(call.toolCallId))
    .map(({ type, toolCallId, toolName, input }) => {
      const call = { type, toolCallId, toolName, input }
      const error = toolPart(parts, toolCallId)?.errorText
      return error === undefined ? call : { ...call, dynamic: true, invalid: true, error }
    })
}
