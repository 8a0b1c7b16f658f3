/**
 * Agents while a cluster writes format 4, which lacks what `FORMAT_OF.agentRecords` lists. Their histories are replayed by these
 * classes, so their steps must not change.
 */
import { isDeepStrictEqual } from 'node:util'
import type { UIMessage } from 'ai'
import { FORMAT_OF, mayUse } from '../../actors/model/formats.js'
import type { StepContext, Stimulus } from '../../actors/model/logic.js'
import type { Prompt } from './compaction.js'
import type { LiveText } from './live-text.js'
import type { Part } from './messages.js'
import { ModelCall, type Outcome } from './model-call.js'
import { OpenCalls, type Rules, type ToolOutput } from './open-calls.js'
import { type AgentData, hasRecords, type RecordedStep } from './state.js'
import { recordStep, type SdkStep } from './step-parts.js'
import { type ToolRecorder, toolRecorder } from './tool-call.js'
import { type Message, Transition } from './transition.js'

/** For the format that the step may write. */
export function transitionFor(rules: Rules, before: AgentData, context: StepContext): Transition {
  return mayUse(context, FORMAT_OF.agentRecords)
    ? new Transition(rules, before, context)
    : new Format4Transition(rules, before, context, Format4Calls)
}

/** For the format in which the activity with that input was invoked. */
export function modelCallFor(input: unknown): typeof ModelCall {
  return hasRecords(input) ? ModelCall : Format4ModelCall
}

/** As `modelCallFor`. */
export function toolRecorderFor(input: unknown): ToolRecorder {
  return hasRecords(input) ? toolRecorder : format4Recorder
}

const format4Recorder: ToolRecorder = { result: ({ output }) => output, errorFields: () => ({}) }

/** Gives the end of a tool call that was invoked in format 4 the present form. It may arrive in a step of any later format. */
export function inPresentForm(stimulus: Stimulus, { answer }: AgentData): Stimulus {
  if (stimulus.type !== 'done' && stimulus.type !== 'error') return stimulus
  const call = answer?.calls.find(one => one.toolCallId === stimulus.id)
  if (call?.runner !== 'execute' || call.state !== 'running' || hasRecords(call)) return stimulus
  if (stimulus.type === 'done') return { ...stimulus, output: { output: stimulus.output, parts: [] } }
  const { details: _, ...error } = stimulus.error
  return { ...stimulus, error }
}

class Format4Transition extends Transition {
  override start(input: unknown): void {
    super.start(input)
    delete this.data.window
  }

  protected override optionsProblem(): undefined {}

  protected override partsOf(event: Message): Part[] {
    return super.partsOf(event).map(part => {
      const { providerMetadata: _, providerReference: __, ...rest } = Object(part)
      return rest
    })
  }

  protected override message(event: Message): boolean {
    if (event.replaces !== undefined && this.partsOf(event).length > 0)
      throw needsFormat5('replace a message')
    return super.message({ ...event, interrupts: false, responses: [] })
  }

  protected override isSame(one: readonly Part[], other: readonly Part[]): boolean {
    return isDeepStrictEqual(one, other)
  }

  protected override resume(message: UIMessage, { options: _, ...event }: Message): boolean {
    return super.resume(message, event)
  }

  protected override enqueue(
    { metadata: _, ...message }: Partial<UIMessage> & { parts: Part[] },
    { options }: Pick<Message, 'options'>,
  ): void {
    if (options !== undefined && this.rules.prepareCall !== undefined) throw needsFormat5('pass call options')
    super.enqueue(message, {})
  }

  protected override beginNextAnswer(): void {
    super.beginNextAnswer()
    if (this.data.answer === undefined) return
    const { wasQueued: _, ...answer } = this.data.answer
    this.data.answer = answer
  }

  protected override outputWith(output: unknown): Record<string, unknown> {
    const { finishReason: _, ...rest } = super.outputWith(output)
    return rest
  }
}

function needsFormat5(what: string): Error {
  return new Error(`cannot ${what}: that needs format 5. Upgrade all members of the cluster first`)
}

class Format4Calls extends OpenCalls {
  override readonly mark = {}

  protected override takeOutput({ toolCallId, output }: ToolOutput): void {
    this.complete(toolCallId, output)
  }
}

/** It neither moves nor stores a window, and stores no compacted prompt. */
class Format4ModelCall extends ModelCall {
  protected override async generateWithinWindow(
    prompt: Prompt,
    live: LiveText | undefined,
  ): Promise<Outcome> {
    const { window: _, ...outcome } = await this.generate(prompt, live)
    return outcome
  }

  protected override compacted(): undefined {}

  protected override record(step: SdkStep): RecordedStep {
    return recordStep(step, this.settings)
  }
}
