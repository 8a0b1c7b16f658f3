/** What the support agent knows: its tools, the shop behind them, and the context of its machine. */
import { type ModelMessage, tool } from 'ai'
import type { ModelToolCall } from 'perdure/agents'
import { z } from 'zod'

export interface Order {
  readonly id: string
  readonly cents: number
  readonly status: string
}

export interface Shop {
  /** Finds only this customer's orders, since the model passes on any id that it is told. */
  findOrder(customer: string, id: string): Promise<Order | undefined>
  /** Pays once for each key. Throws a `NonRetryableError` to refuse, as for an order that is already refunded. */
  refund(order: Order, idempotencyKey: string): Promise<void>
}

const QUESTIONS_KEPT = 20
const inputSchema = z.object({ order: z.string().describe("The order's id") })

export const tools = {
  findOrder: tool({ description: 'Looks an order up', inputSchema }),
  refund: tool({
    description: 'Refunds an order that you have looked up, if our staff approves',
    inputSchema,
  }),
}

export interface Context {
  readonly messages: readonly ModelMessage[]
  /** The tool calls that have no result yet. The machine works on the first. */
  readonly calls: readonly ModelToolCall<typeof tools>[]
  /** The orders that were found. A refund takes its amount from here, not from the model. */
  readonly orders: readonly Order[]
  readonly refunded: readonly string[]
  /** The calls of the model since the customer's last message. */
  readonly turns: number
}

/** Cuts before a customer's message, so that each tool call keeps its result. */
export function recentMessages({ messages }: Context): ModelMessage[] {
  const questions = messages.flatMap(({ role }, index) => (role === 'user' ? index : []))
  return messages.slice(questions.at(-QUESTIONS_KEPT))
}

export function refundableOrders({ orders, refunded }: Context): Order[] {
  return orders.filter(({ id }) => !refunded.includes(id))
}

/** The order that the first open call names, if it may be refunded. */
export function orderToRefund(context: Context): Order | undefined {
  return refundableOrders(context).find(({ id }) => id === context.calls[0]?.input.order)
}

/** Gives the first open call its result. Providers refuse a conversation in which a call has none. */
export function closeCall({ messages, calls }: Context, value: string): Partial<Context> {
  const { toolCallId, toolName } = calls[0]!
  const result = { type: 'tool-result', toolCallId, toolName, output: { type: 'text', value } } as const
  return { messages: [...messages, { role: 'tool', content: [result] }], calls: calls.slice(1) }
}
