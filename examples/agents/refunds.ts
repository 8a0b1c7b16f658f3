/** An agent that looks an order up and refunds it; a person approves what is above 50. */
import { type LanguageModel, tool } from 'ai'
import { defineAgent } from 'perdure/agents'
import { z } from 'zod'

interface Shop {
  find(id: string): Promise<{ total: number }>
  /** Refunds once for each key. It must refuse more than is left of the order: a model may ask for 50 again and again. */
  refund(id: string, amount: number, key: string): Promise<string>
}

export const refunds = (model: LanguageModel, shop: Shop) =>
  defineAgent({
    type: 'refunds',
    version: '1',
    model,
    instructions:
      'You help customers of a small shop. Look an order up before you refund it. Write plain text.',
    tools: {
      findOrder: tool({
        description: 'Looks an order up',
        inputSchema: z.object({ id: z.string() }),
        execute: ({ id }) => shop.find(id),
      }),
      refund: tool({
        description: 'Gives money back',
        inputSchema: z.object({ id: z.string(), amount: z.number().positive() }),
        execute: ({ id, amount }, { toolCallId }) => shop.refund(id, amount, toolCallId),
      }),
    },
    toolApproval: { refund: ({ amount }) => (amount > 50 ? 'user-approval' : 'approved') },
    approvalMs: 86_400_000,
  })
