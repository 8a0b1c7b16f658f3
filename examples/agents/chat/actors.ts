/** The actors of the support chat: the agent, and a store that remembers whether the staff have taken a chat over. */
import { type LanguageModel, tool } from 'ai'
import { defineStore } from 'perdure'
import { defineAgent } from 'perdure/agents'
import { z } from 'zod'

/** Refunds an order once for each key, and returns what the model is told. */
export type Refund = (order: string, amount: number, key: string) => string

export const ORDER_TOTAL = 80
/** A customer may neither see nor answer these tools. */
export const PRIVATE_TOOLS = ['checkRisk', 'refund', 'askSupervisor']

const order = z.object({ id: z.string() })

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
