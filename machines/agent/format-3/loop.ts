/**
 * Agents that were started before format 4 are workflows with this body. They finish on it, and their histories are replayed
 * by it, so its steps must not change.
 */
import { isStepCount, type LanguageModelUsage, type StopCondition, type ToolSet } from 'ai'
import type { Step } from '../../workflow/types.js'
import type { AgentInput, AgentOutput } from '../types.js'
import { addUsage } from '../usage.js'
import type { ModelAnswer } from './activities.js'
import { History } from './history.js'
import { type AgentSteps, answerTools, type ToolRules } from './tool-answers.js'

export interface LoopRules extends ToolRules {
  readonly stopWhen?: StopCondition<ToolSet> | StopCondition<ToolSet>[]
  readonly tokenBudget?: number
  readonly historyTokens?: number
}

/** With it the messages fit into an activity's input (`limits.payloadBytesMax`). */
const HISTORY_TOKENS = 100_000
const STEPS_MAX = 20
/** Answers in a row that do not fit the setting `output`. */
const MISFITS_MAX = 3
/** After others the SDK runs no tools: the answer was cut off. */
const WHOLE: readonly string[] = ['stop', 'tool-calls']

class AgentError extends Error {
  override readonly name: string
  readonly code: string

  constructor(code: string, message: string) {
    super(message)
    this.name = code
    this.code = code
  }
}

export function* runLoop(
  rules: LoopRules,
  steps: AgentSteps,
  { prompt }: AgentInput,
): Step<AgentOutput<unknown>> {
  const { context } = steps
  const history = new History(prompt, rules.historyTokens ?? HISTORY_TOKENS)
  const taken: object[] = []
  for (;;) {
    const answer = yield* askModel(rules, steps, history)
    const { text, finishReason, usage, calls, refused, messages } = answer
    const isOver = (calls.length === 0 && refused.length === 0) || !WHOLE.includes(finishReason)
    if (isOver) return ended(answer, context.usage)
    const content = yield* answerTools(steps, answer, rules)
    history.add([...messages, { role: 'tool', content }])
    taken.push({ stepNumber: taken.length, text, finishReason, usage, toolCalls: calls })
    if (isStopped(rules.stopWhen, taken)) return ended(answer, context.usage)
  }
}

function* askModel(
  { tokenBudget }: LoopRules,
  { model, context }: AgentSteps,
  history: History,
): Step<ModelAnswer> {
  for (let misfits = 1; ; misfits++) {
    const used = context.usage.totalTokens ?? 0
    if (tokenBudget !== undefined && used >= tokenBudget)
      throw new AgentError('BudgetSpent', `${used} tokens are used, of ${tokenBudget}`)
    const answer = yield* model({ messages: history.messages })
    context.usage = addUsage(context.usage, answer.usage)
    if (answer.misfit === undefined) return answer
    if (misfits === MISFITS_MAX) throw new AgentError('NoOutput', answer.misfit)
  }
}

function ended({ text, output, finishReason }: ModelAnswer, usage: LanguageModelUsage): AgentOutput<unknown> {
  if (output !== undefined) return { text, output, usage }
  throw new AgentError(
    'NoOutput',
    `the model gave no final answer: its last one ended with '${finishReason}'`,
  )
}

function isStopped(
  stopWhen: LoopRules['stopWhen'] = isStepCount(STEPS_MAX),
  taken: readonly object[],
): boolean {
  return [stopWhen].flat().some(condition => {
    const isMet = condition({ steps: taken as never })
    if (typeof isMet !== 'boolean')
      throw new AgentError('InvalidSetting', 'stopWhen must answer at once, with true or false')
    return isMet
  })
}
