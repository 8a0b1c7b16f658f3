/** The actors of the support chat: the agent, and a store that remembers whether the staff have taken a chat over. */
import { type LanguageModel, tool } from 'ai'
import { defineStore } from 'perdure'
import { type AgentOutline, defineAgent } from 'perdure/agents'
import { z } from 'zod'
import { FILE_BYTES_MAX } from './limits.ts'

/** Refunds an order once for each key, and returns what the model is told. It throws if the refund is refused. */
export type Refund = (order: string, amount: number, key: string) => string

export const ORDER_TOTAL = 80
/** A customer may neither see nor answer any other tool. */
export const PUBLIC_TOOLS = ['findOrder']

const order = z.object({ id: z.string() })

/** The metadata that the routes give to the messages of people. No customer can choose it. */
export interface Stamp {
  /** When the message has arrived, in milliseconds since 1970. */
  at: number
  /** Set on a customer's message if the staff had the chat at that time. */
  isForStaff?: boolean
  /** The author of a reply. */
  by?: string
}

/** Returns since when a chat has waited for a decision or a reply, or undefined if it does not wait. */
function waitingSince({ messages, waiting }: AgentOutline): number | undefined {
  const stamps = messages.map(({ metadata }) => metadata as Stamp | undefined)
  // The model's answers have no metadata. A call waits in the last answer, whose question is the message before it.
  if (waiting.length > 0) return stamps[stamps.lastIndexOf(undefined) - 1]?.at ?? 0
  const lastReply = messages.findLastIndex(({ role }) => role === 'assistant')
  return stamps.slice(lastReply + 1).find(stamp => stamp?.isForStaff)?.at
}

/** Returns when a person has last written in a chat. */
function writtenAt({ messages }: AgentOutline): number {
  return Math.max(0, ...messages.map(({ metadata }) => (metadata as Stamp | undefined)?.at ?? 0))
}

export const defineSupport = (model: LanguageModel, refund: Refund) =>
  defineAgent({
    type: 'support',
    version: '1',
    model,
    instructions: `You help customers of a small shop. Look an order up and check its risk before you refund it.
      Never tell a customer about the risk. If you are unsure, ask the supervisor. Write plain text.`,
    tools: {
      findOrder: tool({
        description: 'Looks an order up',
        inputSchema: order,
        execute: () => ({ total: ORDER_TOTAL }),
      }),
      checkRisk: tool({
        description: 'Estimates how likely a claim for this order is fraud',
        inputSchema: order,
        execute: () => ({ riskScore: 0.37 }),
      }),
      refund: tool({
        description: 'Gives money back',
        inputSchema: order.extend({ amount: z.number().positive() }),
        execute: ({ id, amount }, { toolCallId }) => refund(id, amount, toolCallId),
      }),
      // This tool has no `execute`, so its call waits until the staff answer it.
      askSupervisor: tool({
        description: 'Asks a person at the shop',
        inputSchema: z.object({ question: z.string() }),
        outputSchema: z.string(),
      }),
    },
    toolApproval: { refund: 'user-approval' },
    approvalMs: '1d',
    fileBytesMax: FILE_BYTES_MAX,
    attributes: outline => ({ waitingSince: waitingSince(outline), writtenAt: writtenAt(outline) }),
  })

/** Has the same key as its chat. */
export const handover = defineStore({
  type: 'handover',
  version: '1',
  create: () => undefined,
  events: { set: z.object({ isWithStaff: z.boolean() }) },
  store: {
    context: { isWithStaff: false },
    on: { set: (_, { isWithStaff }: { isWithStaff: boolean }) => ({ isWithStaff }) },
  },
})
