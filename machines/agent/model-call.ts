/**
 * The activity `model`: checks `stopWhen`, then generates the next step. The SDK sees each step as a call of its own, so the
 * settings that concern a whole answer get the recorded steps from here.
 */
import {
  getChunkTimeoutMs,
  getFirstChunkTimeoutMs,
  isStepCount,
  type LanguageModelUsage,
  type ModelMessage,
  NoObjectGeneratedError,
} from 'ai'
import type { ActivityCall } from '../../actors/model/logic.js'
import { withOwnIds } from './call-ids.js'
import { offeredTools } from './event-tools.js'
import { generateStep, mismatchOf } from './generate-step.js'
import { type History, modelMessages, readHistory } from './history.js'
import { sizeProblem } from './inputs.js'
import { LiveText } from './live-text.js'
import { ModelCallError, REJECTED } from './model-error.js'
import { notify, type Settings } from './settings.js'
import { actorOf, addUsage, type ModelResult, noUsage, type Prepared, stepIdOf } from './state.js'
import { recordStep, restoreStep, type SdkStep } from './step-parts.js'

const STEPS_MAX = 20
/** The lists that `onEnd` gets for all steps together. */
const LISTS = [
  'content',
  'toolCalls',
  'staticToolCalls',
  'dynamicToolCalls',
  'toolResults',
  'staticToolResults',
  'dynamicToolResults',
  'files',
  'sources',
] as const

export function callModel(settings: Settings, call: ActivityCall): Promise<ModelResult> {
  return new ModelCall(settings, call).run()
}

class ModelCall {
  readonly #settings: Settings
  readonly #call: ActivityCall
  readonly #history: History
  readonly #steps: SdkStep[]
  #initialMessages: ModelMessage[] = []
  #responseMessages: ModelMessage[] = []
  #prepared: Prepared | undefined
  /** Includes earlier attempts, which pass theirs on as heartbeat details. */
  #usage: LanguageModelUsage

  constructor(settings: Settings, call: ActivityCall) {
    this.#settings = settings
    this.#call = call
    this.#history = readHistory(call, settings.historyTokens)
    const { answer, steps } = this.#history
    const omitted = answer.steps.length - steps.length
    this.#steps = answer.steps.map((tokens, index) =>
      restoreStep(steps[index - omitted]?.parts ?? [], tokens, index),
    )
    this.#prepared = answer.prepared
    this.#usage = (call.lastHeartbeat as LanguageModelUsage | undefined) ?? noUsage()
  }

  async run(): Promise<ModelResult> {
    const live = this.#isStreamed ? new LiveText(this.#call, stepIdOf(this.#history.answer)) : undefined
    try {
      return await this.#nextStep(live)
    } catch (error) {
      if (this.#call.signal.aborted) throw error
      await notify(this.#settings.onError, { error })
      return this.#failed(error)
    } finally {
      live?.close()
    }
  }

  get #isStreamed(): boolean {
    const { stream, timeout } = this.#settings
    const timesChunks = (getFirstChunkTimeoutMs(timeout) ?? getChunkTimeoutMs(timeout)) !== undefined
    return stream ?? (this.#history.isConversation || timesChunks)
  }

  get #isFirstAttempt(): boolean {
    return this.#call.attempt === 1 && this.#history.answer.misfits === 0
  }

  async #nextStep(live: LiveText | undefined): Promise<ModelResult> {
    const { tools, onStepEnd, stopWhen = isStepCount(STEPS_MAX), messageBytesMax } = this.#settings
    const steps = this.#steps
    this.#initialMessages = await modelMessages(this.#history.initial, tools)
    this.#responseMessages = await modelMessages(this.#history.steps, tools)
    if (steps.length > 0) {
      // A step ends when its tool results are recorded.
      if (this.#isFirstAttempt) await notify(onStepEnd, steps.at(-1)!)
      if ((await Promise.all([stopWhen].flat().map(isMet => isMet({ steps })))).some(Boolean)) {
        await this.#notifyEnd(steps, 'stop-condition')
        return { usage: this.#usage, end: 'tool-calls' }
      }
    }
    const messages = [...this.#initialMessages, ...this.#responseMessages]
    const { step, isLast, output } = await generateStep(
      await this.#stepSettings(),
      messages,
      this.#call,
      live,
    )
    const usage = this.#usage
    const recorded = recordStep(step, this.#settings)
    const message = sizeProblem("the model's answer", recorded.parts, messageBytesMax)
    if (message !== undefined) return { usage, error: { name: 'TooLarge', code: 'TooLarge', message } }
    if (!isLast) return { usage, step: recorded, ...(this.#prepared && { prepared: this.#prepared }) }
    Object.assign(step, { stepNumber: steps.length })
    await notify(onStepEnd, step)
    await this.#notifyEnd([...steps, step], 'model')
    return { usage, step: recorded, end: step.finishReason, ...(output !== undefined && { output }) }
  }

  async #stepSettings(): Promise<Settings> {
    const {
      tools = {},
      onStart,
      onStepStart,
      onStepError,
      onAbort,
      onLanguageModelCallEnd,
      prepareStep,
    } = this.#settings
    const position = { steps: this.#steps, stepNumber: this.#steps.length }
    const positioned = (callback: Parameters<typeof notify>[0]) =>
      callback && ((event: object) => notify(callback, { ...event, ...position }))
    return {
      ...this.#settings,
      ...this.#prepared,
      tools: await offeredTools(tools, actorOf(this.#call)),
      prepareStep: prepareStep && (options => this.#prepare({ ...options, ...position })),
      onStart: position.stepNumber === 0 && this.#isFirstAttempt ? onStart : undefined,
      onStepStart: positioned(onStepStart),
      onStepError: positioned(onStepError),
      onAbort: positioned(onAbort),
      onLanguageModelCallEnd: event => {
        this.#usage = addUsage(this.#usage, event.usage)
        return onLanguageModelCallEnd?.(event)
      },
    }
  }

  readonly #prepare: NonNullable<Settings['prepareStep']> = async options => {
    const result = await this.#settings.prepareStep!({
      ...options,
      initialInstructions: this.#settings.instructions,
      initialMessages: this.#initialMessages,
      responseMessages: this.#responseMessages as typeof options.responseMessages,
    })
    const { model, system, instructions = system, runtimeContext, toolsContext } = result ?? {}
    for (const [name, value] of Object.entries({ instructions, runtimeContext, toolsContext }))
      if (value !== undefined && value !== options[name as keyof Prepared])
        this.#prepared = { ...this.#prepared, [name]: value }
    return model === undefined ? result : { ...result, model: withOwnIds(model, this.#call.idempotencyKey) }
  }

  async #notifyEnd(steps: readonly SdkStep[], stoppedBy: string): Promise<void> {
    if (this.#settings.onEnd === undefined) return
    const finalStep = steps.at(-1)!
    const { text, reasoning = [], reasoningText, response } = finalStep
    const usage = steps.map(one => one.usage).reduce(addUsage)
    await notify(this.#settings.onEnd, {
      ...finalStep,
      ...Object.fromEntries(LISTS.map(name => [name, steps.flatMap((one): unknown[] => one[name] ?? [])])),
      text,
      reasoning,
      reasoningText,
      usage,
      totalUsage: usage,
      steps,
      finalStep,
      stoppedBy,
      responseMessages: [...this.#responseMessages, ...(response?.messages ?? [])],
    })
  }

  /** @throws ModelCallError except for a final failure that has used tokens: only a result can report them */
  #failed(thrown: unknown): ModelResult {
    const usage = this.#usage
    if (NoObjectGeneratedError.isInstance(thrown)) return { usage, misfit: mismatchOf(thrown) }
    const error = new ModelCallError(thrown)
    if (usage.totalTokens === 0) throw error
    const { name, message, code } = error
    if (code === REJECTED || this.#call.attempt > this.#settings.maxRetries)
      return { usage, error: { name, message, code } }
    this.#call.heartbeat(usage)
    throw error
  }
}
