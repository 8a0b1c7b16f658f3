/**
 * Evaluates `stopWhen`. A condition either is a limit, such as a number of steps, or waits for something that the model does. Conditions are
 * opaque functions, so the two are told apart by asking again without what the model did.
 */
import { isStepCount, isToolUIPart, type StopCondition, type ToolSet } from 'ai'
import { type Part, recordOf, toolPart, withUpdate } from './messages.js'
import type { Settings } from './settings.js'
import type { ModelResult, RecordedStep } from './state.js'
import { restoreStep, type SdkStep } from './step-parts.js'

export const DEFAULT_STOP: StopCondition<ToolSet> = isStepCount(20)

export async function isStopped({ stopWhen = DEFAULT_STOP }: Settings, steps: SdkStep[]): Promise<boolean> {
  return (await Promise.all([stopWhen].flat().map(isMet => isMet({ steps })))).some(Boolean)
}

/** Whether a condition is met with these parts of the step after `earlier`, but neither with an empty step nor with as many other calls. */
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
      // It reads what this step lacks. If it also fails on the whole step, `isStopped` reports that.
      return false
    }
  }
  const otherCalls = parts
    .filter(isToolUIPart)
    .map(one => ({ ...one, type: 'tool-?', input: {}, output: {} }) as Part)
  for (const one of [stopWhen].flat())
    if ((await isMet(one, parts)) && !(await isMet(one, [])) && !(await isMet(one, otherCalls))) return true
  return false
}

/**
 * Closes the calls of answer tools: those that nothing runs, that declare no output, and whose call is meant to end the loop.
 * They get a result, since providers refuse a history with a call that has none.
 */
export async function withAnswers(
  settings: Settings,
  earlier: readonly SdkStep[],
  step: SdkStep,
  recorded: RecordedStep,
): Promise<RecordedStep> {
  const { tools } = settings
  const answerCalls: string[] = []
  let { parts, calls, record } = recorded
  for (const { toolCallId, toolName, runner, state } of calls) {
    if (runner !== 'event' || state !== 'ready' || tools?.[toolName]?.outputSchema !== undefined) continue
    const call = [toolPart(parts, toolCallId) ?? []].flat()
    if (!isOnlyEnd(settings, toolName) && !(await isStoppedBy(settings, earlier, step, call))) continue
    answerCalls.push(toolCallId)
    parts = withUpdate(parts, { toolCallId, state: 'output-available', output: null })
  }
  if (answerCalls.length === 0) return recorded
  calls = calls.filter(one => !answerCalls.includes(one.toolCallId))
  return { ...recorded, parts, calls, record: record && { ...record, answerCalls } }
}

/** Whether the model must always call a tool, and no other one could be meant to end the loop. */
function isOnlyEnd(settings: Settings, toolName: string): boolean {
  const { tools = {}, actors = {}, toolChoice, prepareStep, stopWhen = DEFAULT_STOP } = settings
  if (toolChoice !== 'required' || stopWhen !== DEFAULT_STOP || prepareStep !== undefined) return false
  return Object.entries(tools).every(
    ([name, { execute, outputSchema }]) => name === toolName || execute || outputSchema || name in actors,
  )
}

/** Undefined if the step, which has these parts, has called no answer tool. */
export function answersIn({ toolCalls }: SdkStep, parts: readonly Part[]): ModelResult['toolCalls'] {
  const ids = recordOf(parts)?.answerCalls
  return (
    ids &&
    toolCalls
      .filter(one => ids.includes(one.toolCallId))
      .map(({ type, toolCallId, toolName, input }) => ({ type, toolCallId, toolName, input }))
  )
}
