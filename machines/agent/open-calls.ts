/**
 * Approves, starts and completes the tool calls of an answer's last step. This is a part of a `Transition`, so it only
 * changes the state and adds effects.
 *
 * A call is open until it has a result. Its `state` goes from `approval`, if it needs one, to `ready` and `running`.
 * Its `runner` says where the result comes from:
 * - `execute`: from an activity that calls the tool's `execute`.
 * - `actor`: from a child actor. If agents work on the call, the calls that they wait for are listed in `nested`.
 * - `event`: from the event TOOL_OUTPUT, which a browser or a program sends. Such a call stays `ready` meanwhile.
 * - `provider`: from the model's provider. Such a call is open only while it waits for approval.
 *
 * Two more activities may run under a call's id before the tool does. `edit` validates an input that an approver has
 * changed, and `check` validates an approved input again before an actor gets it.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import type { ErrorValue } from '#actors/errors/errors.ts'
import type { Address } from '#actors/model/address.ts'
import { stepFormat } from '#actors/model/formats.ts'
import type { Effect, StepContext } from '#actors/model/logic.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import { defined } from '#actors/util/defined.ts'
import { required } from '#actors/util/invariant.ts'
import { noteFailedCall, takeKeyOfFailedCall } from './failed-calls.ts'
import { largestFileBytes } from './files.ts'
import { contentProblem, editsInput } from './inputs.ts'
import {
  asJson,
  type DataPart,
  type Part,
  piecesOf,
  type StoredToolPart,
  type ToolUpdate,
  toolPart,
  withUpdate,
} from './messages.ts'
import type { Settings } from './settings.ts'
import { type AgentData, answerOf, type CheckedEdit, type OpenCall, type ToolResult } from './state.ts'
import type { AgentOutput, ToolResponse, WaitingCall } from './types.ts'

/** The prefix of the name of a tool's source. The tool's name follows it. */
export const TOOL_SOURCE = 'tool:'

/**
 * Ends the name of the source that runs a tool at most once. The invocation records this name, so that a replay does
 * not depend on the present tools, and so that a tool from `prepareCall` can run at most once too.
 */
export const ONCE_SUFFIX = ' (once)'

/** What the model is told if a call that must not be repeated has no known outcome. */
export const MAY_HAVE_RUN =
  'the call may have taken effect, and is not run again. Check that before you repeat it'

/** Errors and reasons are cut, so that they always fit into the step. */
const REASON_CHARS_MAX = 4_000

export interface Rules extends Settings {
  /** Names of the tools whose actor is an agent. */
  readonly subAgents: ReadonlySet<string>
}

type Wait = Pick<WaitingCall, 'toolCallId' | 'for'>
export type ToolOutput = Extract<ToolResponse, { type: 'TOOL_OUTPUT' }>
export type ToolApproval = Extract<ToolResponse, { type: 'TOOL_APPROVAL' }>

/** By finish reason: why the text of a sub-agent is no result. */
const UNFINISHED: Readonly<Record<string, string>> = {
  'tool-calls': 'it reached its limit (stopWhen)',
  length: 'it reached its limit of output tokens',
  'content-filter': 'its model refused',
  error: 'its last call failed or was denied',
  stopped: 'it was stopped',
}

export class OpenCalls {
  /** Added to the inputs of activities: the format that their results may have. */
  readonly mark: Pick<OpenCall, 'format'> = { format: PAST_FORMAT_OF.agentCalls }
  readonly #rules: Rules
  readonly #data: AgentData
  readonly #effects: Effect[]
  readonly #context: StepContext

  constructor(rules: Rules, data: AgentData, effects: Effect[], context: StepContext) {
    this.#context = context
    this.#rules = rules
    this.#data = data
    this.#effects = effects
  }

  get open(): readonly OpenCall[] {
    return this.#data.answer?.calls ?? []
  }

  /** The calls that wait for an approval or an output, including those of sub-agents. */
  get waiting(): WaitingCall[] {
    return this.open.flatMap(
      ({ toolCallId, toolName, state, runner, edit, editError: error, nested = {} }): WaitingCall[] => {
        // The call has got its approval, and the edited input is being validated.
        if (edit !== undefined) return []
        if (state !== 'approval' && runner !== 'event') return Object.values(nested).flat()
        const { input, approval } = this.#partOf(toolCallId)
        if (state !== 'approval') return [{ toolCallId, toolName, input, for: 'output' }]
        const reason = approval?.requestReason
        return [{ toolCallId, toolName, input, for: 'approval', ...defined({ reason, error }) }]
      },
    )
  }

  startReady(): void {
    const context = this.#context
    const { toolCallConcurrency = Number.POSITIVE_INFINITY, subAgents } = {
      ...this.#rules,
      ...answerOf(this.#data).prepared,
    }
    const free = toolCallConcurrency - this.open.filter(call => call.state === 'running').length
    const ready = this.open.filter(call => call.state === 'ready' && call.runner !== 'event')
    for (const call of ready.slice(0, Math.max(0, free))) {
      const { toolCallId, toolName, runner, unchecked, replay, isRestored } = call
      // The tool's schema may have changed while the call waited for approval. The activity of an `execute` tool checks
      // that itself, but an actor needs the activity `check` first.
      if (
        runner === 'actor' &&
        unchecked !== undefined &&
        stepFormat(context) >= PAST_FORMAT_OF.checkedApprovals
      ) {
        this.#effects.push({ type: 'invoke', id: toolCallId, src: 'check', input: { toolCallId } })
        this.#change(toolCallId, { state: 'running', isChecking: true })
        continue
      }
      const { input } = this.#partOf(toolCallId)
      const runsOnce = replay === 'never' && stepFormat(context) >= PAST_FORMAT_OF.onceTools
      const source = { id: toolCallId, src: TOOL_SOURCE + toolName + (runsOnce ? ONCE_SUFFIX : '') }
      const mayRepeat = runner === 'execute' && !isRestored
      const key = mayRepeat ? takeKeyOfFailedCall(this.#data, { toolName, input }) : undefined
      this.#effects.push(
        runner === 'execute'
          ? {
              type: 'invoke',
              ...source,
              input: { toolCallId, toolName, input, ...this.mark, ...defined({ key }) },
            }
          : {
              type: 'spawn',
              ...source,
              input: subAgents.has(toolName) ? asPrompt(input) : input,
              syncSnapshot: false,
            },
      )
      this.#change(toolCallId, {
        state: 'running',
        ...(runner === 'execute' && this.mark),
        ...(runsOnce && { runsOnce }),
        ...defined({ key }),
      })
    }
  }

  /** Returns whether a call was waiting for the event. */
  receive(event: ToolResponse): boolean {
    const { toolCallId } = event
    const kind = event.type === 'TOOL_APPROVAL' ? 'approval' : 'output'
    const target = { toolCallId, for: kind } as const
    const isTarget = isSameWait(target)
    if (!this.waiting.some(isTarget)) return false
    const [subAgent] =
      this.open
        .flatMap(call => Object.entries(call.nested ?? {}))
        .find(([, calls]) => calls.some(isTarget)) ?? []
    if (subAgent !== undefined) {
      this.#effects.push({ type: 'send', to: subAgent, event })
      this.noteAnswered(subAgent, target)
    } else if (event.type === 'TOOL_APPROVAL') this.takeApproval(event)
    else this.takeOutput(event)
    return true
  }

  /**
   * Notes that a response is on its way to a sub-agent, which still lists the call as waiting until its next report.
   */
  protected noteAnswered(subAgent: Address, wait: Wait): void {
    for (const { toolCallId, nested = {}, answered = [] } of this.open)
      if (subAgent in nested) this.#change(toolCallId, { answered: [...answered, wait] })
  }

  protected takeApproval(event: ToolApproval): void {
    const { toolCallId, approved, reason, input } = event
    if (!editsInput(event, this.waiting)) return this.#decide(toolCallId, approved, reason)
    const toolName = this.#find(toolCallId)?.toolName
    this.#effects.push({
      type: 'invoke',
      id: toolCallId,
      src: 'edit',
      input: { toolCallId, toolName, input },
    })
    this.#change(toolCallId, { edit: reason ? { reason: cut(reason) } : {}, editError: undefined })
  }

  /**
   * Ends the check of an input that an approver has edited. If the input is refused, the call waits for another
   * decision.
   */
  #endEdit({ toolCallId, edit }: OpenCall, checked: CheckedEdit): void {
    this.#change(toolCallId, { edit: undefined })
    if ('problem' in checked) return this.#change(toolCallId, { editError: cut(checked.problem) })
    const before = this.#partOf(toolCallId)
    const { schemaInput: _, ...kept } = before
    this.#setParts(
      this.#parts.map(part =>
        part === before ? ({ ...kept, ...checked, isEdited: true } as StoredToolPart) : part,
      ),
    )
    this.#decide(toolCallId, true, edit?.reason)
  }

  #endCheck(toolCallId: string, checked: CheckedEdit): void {
    if ('problem' in checked) return this.fail(toolCallId, checked.problem)
    const before = this.#partOf(toolCallId)
    this.#setParts(
      this.#parts.map(part => (part === before ? ({ ...before, ...checked } as StoredToolPart) : part)),
    )
    this.#change(toolCallId, { state: 'ready', unchecked: undefined, isChecking: undefined })
  }

  protected takeOutput({ toolCallId, errorText, output }: ToolOutput): void {
    if (typeof errorText === 'string') this.fail(toolCallId, errorText)
    else this.complete(toolCallId, output)
  }

  /** Marks these calls as sent to a browser. Returns whether one of them was not marked before. */
  setDelivered(toolCallIds: readonly unknown[]): boolean {
    const due = this.open.filter(call => call.isDelivered === false && toolCallIds.includes(call.toolCallId))
    for (const { toolCallId } of due) this.#change(toolCallId, { isDelivered: true })
    return due.length > 0
  }

  /** Stores a sub-agent's report of its waiting calls, and drops from `answered` the calls that no longer wait. */
  setNested(toolCallId: string, subAgent: Address, waiting: readonly WaitingCall[]): void {
    const call = this.#find(toolCallId)
    if (call === undefined) return
    const { [subAgent]: _, ...others } = call.nested ?? {}
    const nested = waiting.length === 0 ? others : { ...others, [subAgent]: waiting }
    const waits = Object.values(nested).flat()
    const answered = call.answered?.filter(wait => waits.some(isSameWait(wait)))
    this.#change(toolCallId, { nested, ...(answered && { answered }) })
  }

  /** Takes the result of whatever ran under the call's id: the activity `edit` or `check`, or the tool itself. */
  complete(toolCallId: string, result: unknown): void {
    const call = this.#find(toolCallId)
    if (call === undefined) return
    if (call.edit !== undefined) return this.#endEdit(call, result as CheckedEdit)
    if (call.isChecking) return this.#endCheck(toolCallId, result as CheckedEdit)
    const isActivity = call.runner === 'execute'
    let output = isActivity ? (result as ToolResult).output : result
    if (isActivity) this.#addData((result as ToolResult).parts)
    try {
      if (!isActivity && this.#rules.subAgents.has(call.toolName))
        output = this.resultOf(result as AgentOutput<unknown>)
      // An activity has already converted its output. Any other output is stored as JSON, unless it has files to keep.
      if (!isActivity && largestFileBytes(output) === 0) output = asJson(output)
    } catch (error) {
      return this.fail(toolCallId, toErrorValue(error).message)
    }
    const step = piecesOf(this.#data.messages.slice(-1)).at(-1)
    const problem = contentProblem('with this result the step', [step, output], this.#rules)
    if (problem === undefined) this.#close({ toolCallId, state: 'output-available', output })
    else this.fail(toolCallId, problem)
  }

  /**
   * Returns what the calling model gets of a sub-agent's output.
   * @throws Error if the sub-agent has not finished
   */
  protected resultOf({ text, output, finishReason = 'stop', toolCalls }: AgentOutput<unknown>): unknown {
    // A sub-agent has `toolCalls` if it gave its final answer as the input of a tool call.
    const invalid = toolCalls?.find(call => call.invalid)
    if (invalid !== undefined) throw new Error(`the answer of the sub-agent is invalid: ${invalid.error}`)
    if (toolCalls !== undefined)
      return toolCalls.length === 1 ? toolCalls[0]?.input : toolCalls.map(call => call.input)
    const why = UNFINISHED[finishReason]
    if (why === undefined) return output
    throw new Error(`the sub-agent did not finish: ${why}${text && `. Its last text was: ${text}`}`)
  }

  /** Fails a call with the error of its activity or its actor. */
  failWith(toolCallId: string, { name, message, details }: ErrorValue): void {
    const call = this.#find(toolCallId)
    if (call?.edit !== undefined) return this.#endEdit(call, { problem: message })
    // The data parts that a tool wrote before it failed come in the error's `details`.
    const { parts, key } = Object(details)
    if (name === 'ToolFailed' && call?.runner === 'execute' && Array.isArray(parts)) this.#addData(parts)
    // `ToolFailed` is the tool's own error. Any other failure is an interruption or a timeout.
    const isOutcomeUnknown = call?.runsOnce === true && name !== 'ToolFailed'
    this.fail(toolCallId, isOutcomeUnknown ? `${MAY_HAVE_RUN}. The cause: ${message}` : message, key)
  }

  /** @param key the key that the activity has reported, or null if the call has certainly had no effect */
  fail(toolCallId: string, message: string, key?: string | null): void {
    const call = this.#find(toolCallId)
    if (call === undefined) return
    if (call.runner === 'execute' && call.state === 'running' && key !== null) this.#passKeyOn(call, key)
    this.#close({ toolCallId, state: 'output-error', errorText: cut(message) })
  }

  #passKeyOn({ toolCallId, toolName, key = toolCallId, isRestored }: OpenCall, reportedKey?: string): void {
    // Only the activity knows the key of a call that a reset or a fork has reopened.
    const usedKey = isRestored ? reportedKey : key
    if (usedKey === undefined || stepFormat(this.#context) < PAST_FORMAT_OF.repeatedToolCalls) return
    noteFailedCall(this.#data, { toolName, input: this.#partOf(toolCallId).input }, usedKey)
  }

  denyUnapproved(reason: string, calls = this.open): void {
    for (const { toolCallId, state, edit } of calls) {
      if (edit !== undefined) this.#effects.push({ type: 'stop', id: toolCallId })
      if (state === 'approval') this.#decide(toolCallId, false, reason)
    }
  }

  /** Ends the calls that wait for a person, also in a sub-agent. Others continue. */
  dismissWaiting(reason: string): void {
    // A call whose edited input is being validated has been approved. So it continues, unless it would go on to wait
    // for an output.
    this.denyUnapproved(
      reason,
      this.open.filter(call => call.edit === undefined || call.runner === 'event'),
    )
    for (const { toolCallId, runner, nested = {}, answered } of this.open) {
      // A sub-agent is stopped only if it waits for a response that is not already on its way.
      const isNested = Object.values(nested)
        .flat()
        .some(wait => !answered?.some(isSameWait(wait)))
      if (isNested) this.#effects.push({ type: 'stop', id: toolCallId })
      if (isNested || runner === 'event')
        this.fail(toolCallId, answered ? `${reason}; calls that were approved may have run` : reason)
    }
  }

  /** Ends the calls that only wait for their turn to run. A call that a person has approved stays. */
  skipUnstarted(reason: string): void {
    for (const { toolCallId, state, runner } of this.open) {
      if (state !== 'ready' || runner === 'event') continue
      const { approval } = this.#partOf(toolCallId)
      if (approval === undefined || approval.isAutomatic) this.fail(toolCallId, reason)
    }
  }

  /** Gives every open call a result: providers refuse a history with a call that has none. */
  abort(reason: string): void {
    this.denyUnapproved(reason)
    for (const { toolCallId, state } of this.open) {
      if (state === 'running') this.#effects.push({ type: 'stop', id: toolCallId })
      this.fail(
        toolCallId,
        state === 'running' ? `${reason} while this call ran; its outcome is unknown` : reason,
      )
    }
  }

  update(update: ToolUpdate): void {
    this.#setParts(withUpdate(this.#parts, update))
  }

  /**
   * Adds a tool's data parts to the last step. A part replaces an earlier part of that step with the same type and id.
   * No part is added if the step would become too large.
   */
  #addData(added: readonly DataPart[]): void {
    if (added.length === 0) return
    const parts = [...this.#parts]
    const start = parts.findLastIndex(part => part.type === 'step-start')
    for (const part of added) {
      const index = parts.findLastIndex(
        candidate => candidate.type === part.type && 'id' in candidate && candidate.id === part.id,
      )
      parts[index > start ? index : parts.length] = part
    }
    if (contentProblem('the step', parts.slice(start), this.#rules) === undefined) this.#setParts(parts)
  }

  #decide(toolCallId: string, approved: boolean, reason: string | undefined): void {
    const approval = { approved, ...(reason && { reason: cut(reason) }) }
    const update: ToolUpdate = {
      toolCallId,
      state: approved ? 'approval-responded' : 'output-denied',
      approval,
    }
    // A provider runs its own tool in the next model call.
    if (!approved || this.#find(toolCallId)?.runner === 'provider') return this.#close(update)
    this.update(update)
    this.#change(toolCallId, { state: 'ready' })
  }

  get #parts(): readonly Part[] {
    return required(this.#data.messages.at(-1), 'an answer has a message').parts
  }

  #setParts(parts: Part[]): void {
    const { messages } = this.#data
    this.#data.messages = messages.map((message, index) =>
      index === messages.length - 1 ? { ...message, parts } : message,
    )
  }

  #partOf(toolCallId: string): StoredToolPart {
    return required(toolPart(this.#parts, toolCallId), 'an open call is in the last step')
  }

  #find(toolCallId: string): OpenCall | undefined {
    return this.open.find(openCall => openCall.toolCallId === toolCallId)
  }

  #change(toolCallId: string, change: Partial<OpenCall>): void {
    answerOf(this.#data).calls = this.open.map(openCall =>
      openCall.toolCallId === toolCallId ? { ...openCall, ...change } : openCall,
    )
  }

  #close(update: ToolUpdate): void {
    this.update(update)
    answerOf(this.#data).calls = this.open.filter(openCall => openCall.toolCallId !== update.toolCallId)
  }
}

function isSameWait(wait: Wait): (other: Wait) => boolean {
  return other => other.toolCallId === wait.toolCallId && other.for === wait.for
}

function cut(text: string): string {
  return text.slice(0, REASON_CHARS_MAX).toWellFormed()
}

/** A sub-agent gets any input other than `{ prompt }` as JSON text. */
function asPrompt(input: unknown): { prompt: string } {
  const { prompt, ...others } = Object(input)
  return {
    prompt: typeof prompt === 'string' && Object.keys(others).length === 0 ? prompt : JSON.stringify(input),
  }
}
