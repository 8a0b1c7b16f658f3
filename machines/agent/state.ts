/** The stored state of an agent, the inputs and results of its activities, and sums of token usage. */

import type { FinishReason, LanguageModelUsage, ModelMessage, UIMessage } from 'ai'
import type { ErrorValue } from '../../actors/errors/errors.js'
import type { Address } from '../../actors/model/address.js'
import { readAttemptToken } from '../../actors/model/attempt-token.js'
import type { ActivityCall } from '../../actors/model/logic.js'
import { STORED_NAME } from '../../actors/model/stored-names.js'
import { required } from '../../actors/util/invariant.js'
import type { DataPart, Part, StepRecord, StoredInput, ToolUpdate, Transcript, Window } from './messages.js'
import type { Settings } from './settings.js'
import type { AgentOutput, WaitingCall } from './types.js'

/** The context of the actor; `AgentContext` is its public part. */
export interface AgentData extends Transcript {
  waiting: readonly WaitingCall[]
  usage: LanguageModelUsage
  error?: ErrorValue
  isConversation: boolean
  /** Messages whose answer has not begun, oldest first. */
  queued: readonly Queued[]
  /** The answer of the queued message for which the activity `rewind` runs. */
  rewindsFor?: string
  /** The answer in progress. */
  answer?: Answer
  lastAnswer?: EndedAnswer
}

export interface Queued {
  readonly answerId: string
  readonly message: UIMessage
  readonly options?: unknown
  /** The id of the message that it replaces, until the transcript is rewound. */
  readonly replaces?: string
}

/** One assistant message: model calls and their tool calls, until the model calls no more tools. */
export interface Answer {
  readonly id: string
  /** Number of the piece that it answers. The next pieces are its steps. */
  readonly question: number
  /** The page with the question, once that has left the state. */
  questionPage?: string
  steps: readonly (readonly [inputTokens: number, outputTokens: number])[]
  /** `stopping`: after STOP, the text that was streamed so far is being recorded. */
  phase: 'model' | 'tool' | 'stopping'
  /** Tool calls of the last step that have no result yet. */
  calls: readonly OpenCall[]
  /** Consecutive model results that did not match the `output` schema. The name is stored. */
  [STORED_NAME.invalidOutputs]: number
  prepared?: Prepared
  /** The call options. */
  readonly options?: unknown
  /** Whether it began in the entry that ended the answer before. */
  readonly wasQueued?: true
  /** A message came in place of what it waited for. It ends when its running calls have. */
  isInterrupted?: true
  compacted?: Compacted
  /** Set when the model is called again for the same step, with another window. */
  repeat?: Repeat
}

interface Repeat {
  /** Whether the provider was asked. */
  readonly hasStarted?: true
  /** The window before the provider refused it as too long. */
  readonly unshrunk?: Window
}

/** The messages of the last model call, if they were not those of the window. */
export interface Compacted {
  readonly messages: readonly MessageRef[]
  readonly batches: readonly MessageGroup[]
  /** How many steps of the answer they stand for. */
  readonly steps: number
  /** Where the window began when messages were first replaced. */
  readonly windowStart: number
}

/** A piece's number or `~index` of a group in `batches`, and the index among its messages. */
export type MessageRef = readonly [source: number, index: number]

/** The messages that were new in one step, encoded, except for those with files. */
export interface MessageGroup {
  readonly data: Uint8Array | Blob
  readonly withFiles?: readonly (ModelMessage | null)[]
}

export interface EndedAnswer extends Answer {
  readonly end: FinishReason | 'stopped' | 'failed'
  readonly error?: ErrorValue
}

/** What `prepareCall`, `prepareStep` and tool searches have changed for the rest of the answer. */
export type Prepared = Pick<
  Settings,
  'instructions' | 'runtimeContext' | 'toolsContext' | 'toolCallConcurrency'
> & {
  readonly found?: readonly string[]
}

export interface OpenCall {
  readonly toolCallId: string
  readonly toolName: string
  /** Recorded with the call, so that a replay does not depend on the present tools. */
  readonly runner: 'execute' | 'actor' | 'event' | 'provider'
  readonly state: 'approval' | 'ready' | 'running'
  /** The waiting calls of sub-agents that work on this one. */
  readonly nested?: Readonly<Record<Address, readonly WaitingCall[]>>
  /** Those of `nested` whose response is on its way to the sub-agent. */
  readonly answered?: readonly Pick<WaitingCall, 'toolCallId' | 'for'>[]
  /** Whether a page was asked to run it. Absent in format 4. */
  readonly isDelivered?: boolean
  /** The format in which its activity was invoked. */
  readonly format?: number
  /** Set if it has waited for an approval, so that its input is checked again. Older members preserve it. */
  readonly unchecked?: Pick<StoredInput, 'schemaInput'>
  /** Set while the activity `check` runs in place of its actor. */
  readonly isChecking?: true
  /** An approval with another input, while the activity `edit` checks that. */
  readonly edit?: { readonly reason?: string }
  /** Why the last such input was refused. */
  readonly editError?: string
  /** A reset or fork has opened it again, so its id may have been used as an idempotency key. */
  readonly isRestored?: true
}

export interface RecordedStep {
  readonly parts: readonly Part[]
  readonly calls: readonly OpenCall[]
  /** Results that the provider gave for its own tool calls of earlier steps. */
  readonly updates: readonly ToolUpdate[]
  readonly tokens: Answer['steps'][number]
  readonly record?: StepRecord
}

export interface ModelResult {
  /** Of all attempts. */
  readonly usage: LanguageModelUsage
  readonly step?: RecordedStep
  readonly prepared?: Prepared
  /** Set when the answer is complete. */
  readonly end?: FinishReason
  /** Structured output. */
  readonly output?: unknown
  readonly toolCalls?: AgentOutput<unknown>['toolCalls']
  /** Why the text does not match the `output` schema. The name is stored. */
  readonly [STORED_NAME.invalidOutput]?: string
  readonly error?: ErrorValue
  readonly window?: Window
  /** null: those of the window are sent again. */
  readonly compacted?: Compacted | null
  readonly repeat?: Repeat
}

export interface ToolResult {
  readonly output: unknown
  readonly parts: readonly DataPart[]
}

/** The result of the activity `edit`. */
export type CheckedEdit = StoredInput | { readonly problem: string }

/** The result of the activity `rewind`. */
export type Rewound = Pick<Transcript, 'messages' | 'window'> & Omit<Transcript['archive'], 'storing'>

export interface ToolInput {
  readonly toolCallId: string
  readonly toolName: string
  readonly input: unknown
}

export function answerOf({ answer }: AgentData): Answer {
  return required(answer, 'an agent is answering')
}

export function actorOf({ token }: ActivityCall): Address {
  return readAttemptToken(token).actor
}

/** Identifies the step that the model is working on. */
export function stepIdOf({ id, steps }: Answer): string {
  return `${id}/${steps.length}`
}

export function noUsage(): LanguageModelUsage {
  return {
    inputTokens: 0,
    inputTokenDetails: { noCacheTokens: 0, cacheReadTokens: 0, cacheWriteTokens: 0 },
    outputTokens: 0,
    outputTokenDetails: { textTokens: 0, reasoningTokens: 0 },
    totalTokens: 0,
  }
}

export function addUsage(usage: LanguageModelUsage, other: LanguageModelUsage): LanguageModelUsage {
  const [a, b] = [usage.inputTokenDetails, other.inputTokenDetails]
  const [c, d] = [usage.outputTokenDetails, other.outputTokenDetails]
  const inputTokens = plus(usage.inputTokens, other.inputTokens)
  const outputTokens = plus(usage.outputTokens, other.outputTokens)
  return {
    inputTokens,
    inputTokenDetails: {
      noCacheTokens: plus(a.noCacheTokens, b.noCacheTokens),
      cacheReadTokens: plus(a.cacheReadTokens, b.cacheReadTokens),
      cacheWriteTokens: plus(a.cacheWriteTokens, b.cacheWriteTokens),
    },
    outputTokens,
    outputTokenDetails: {
      textTokens: plus(c.textTokens, d.textTokens),
      reasoningTokens: plus(c.reasoningTokens, d.reasoningTokens),
    },
    totalTokens: inputTokens + outputTokens,
  }
}

/** Providers leave out what they do not count. */
function plus(a: number | undefined, b: number | undefined): number {
  return (a ?? 0) + (b ?? 0)
}
