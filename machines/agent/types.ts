/** The public types of an agent: settings, input, events, context and output. */
import type {
  InferUITools,
  LanguageModelUsage,
  ModelMessage,
  OutputInterface,
  ToolLoopAgentSettings,
  ToolSet,
  UIDataTypes,
  UIMessage,
} from 'ai'
import type { Duration } from '../../actors/options/duration.js'
import type { AnyDefinition } from '../common/definition-types.js'
import type { DefinitionOptions } from '../define/define-actor.js'
import type { WorkflowLogic } from '../workflow/types.js'

export interface AgentInput {
  prompt: string | ModelMessage[]
}

export type AgentEvent =
  /** A user's message: a string, or what `useChat` posts. Only its text and files are used. */
  | { type: 'MESSAGE'; message: string | UIMessage }
  | { type: 'TOOL_APPROVAL'; toolCallId: string; approved: boolean; by?: string; reason?: string }
  /** The result of a tool that has neither `execute` nor an actor. */
  | { type: 'TOOL_OUTPUT'; toolCallId: string; output: unknown }
  /** Ends the answer in progress. A conversation continues with the next message. */
  | { type: 'STOP' }

/** A tool call that waits for an approval or an output. */
export interface WaitingCall<Name extends string = string> {
  toolCallId: string
  toolName: Name
  input: unknown
  for: 'approval' | 'output'
  /** Why it needs approval, as `toolApproval` says. */
  reason?: string
}

export type AgentContext<Tools extends ToolSet = ToolSet> = {
  /** The newest messages, as `useChat` takes them: all up to 64 KiB. `chatMessages` reads older ones too. */
  messages: UIMessage<unknown, UIDataTypes, InferUITools<Tools>>[]
  /** Includes those of sub-agents. While there are any, the agent has the tag `waiting`. */
  waiting: WaitingCall<keyof Tools & string>[]
  /** All tokens that providers have reported, for failed attempts and sub-agents too. */
  usage: LanguageModelUsage
  /** Why the last answer failed. */
  error?: { name: string; message: string; code?: string }
}

export interface AgentOutput<Output> {
  text: string
  output: Output
  usage: LanguageModelUsage
}

export type AgentLogic<Tools extends ToolSet, Output> = WorkflowLogic<
  AgentInput | undefined,
  AgentOutput<Output>,
  AgentEvent,
  AgentContext<Tools>
>

/** The settings that Perdure adds to those of `ToolLoopAgent`. */
export interface OwnSettings<Tools extends ToolSet>
  extends Pick<
    DefinitionOptions<never, AgentEvent>,
    'version' | 'previous' | 'retainMs' | 'keep' | 'snapshotEvery' | 'unhandled'
  > {
  type: string
  /** For tools without `execute`: the agent, workflow or machine that is started with the tool's input. */
  actors?: { readonly [Name in keyof Tools]?: AnyDefinition }
  /** Maximum total tokens of the agent and its sub-agents. When they are used up, it fails with `BudgetSpent`. */
  tokenBudget?: number
  /** About how many tokens of the newest messages the model is sent. Default: 100,000. */
  historyTokens?: number
  /** How long an approval may take before the call is denied. Default: no limit. */
  approvalMs?: Duration
  /** Maximum concurrent calls to this model, by all agents with this setting in all processes. */
  modelCallConcurrency?: number
  /** Whether the model's text is streamed. Default: in conversations. */
  stream?: boolean
  /** A conversation ends when no message has come for that long after an answer. Default: never. */
  idleMs?: Duration
  /** Maximum size of a message, and of one step with its tool results. Must be below `limits.payloadBytesMax`. Default: 480 KiB. */
  messageBytesMax?: number
}

export type AgentSettings<Tools extends ToolSet, Output extends OutputInterface> = ToolLoopAgentSettings<
  never,
  Tools,
  Record<string, unknown>,
  Output
> &
  OwnSettings<NoInfer<Tools>>
