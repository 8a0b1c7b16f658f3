/** A support agent as a machine, one for each customer. Its states decide which tools the model is offered. */
import type { LanguageModel } from 'ai'
import { type ActivityArguments, activity, defineMachine } from 'perdure'
import { type ModelActivityOutput, modelActivity } from 'perdure/agents'
import { assign, emit, enqueueActions, setup } from 'xstate'
import { z } from 'zod'
import {
  type Context,
  closeCall,
  type Order,
  orderToRefund,
  recentMessages,
  refundableOrders,
  type Shop,
  tools,
} from './conversation.ts'

/** Calls of the model for one message. */
const TURNS_MAX = 5
const INSTRUCTIONS = 'You are the support agent. Look an order up before you refund it. Write plain text.'
const APOLOGY = 'Sorry, I could not finish my answer. Please write again.'

type Response = ModelActivityOutput<typeof tools>
type Event =
  | { type: 'MESSAGE'; text: string }
  | { type: 'APPROVE'; toolCallId: string }
  | { type: 'DENY'; toolCallId: string }
  | { type: 'CLOSE' }
type Emitted =
  { type: 'replied'; text: string } | { type: 'approvalRequested'; toolCallId: string; order: Order }

const setupOf = (model: LanguageModel, shop: Shop) =>
  setup({
    types: { context: {} as Context, events: {} as Event, emitted: {} as Emitted },
    actors: {
      // A customer waits for the answer, and must be able to go on after a message that a filter has refused.
      think: modelActivity({
        model,
        instructions: INSTRUCTIONS,
        tools,
        maxRetries: 9,
        skipRefusedMessages: true,
      }),
      findOrder: activity(({ actor, input }: ActivityArguments<string>) => shop.findOrder(actor.key, input), {
        harmless: true,
        retry: { attempts: 5 },
      }),
      refund: activity(({ input, idempotencyKey }: ActivityArguments<Order>) =>
        shop.refund(input, idempotencyKey),
      ),
    },
    delays: { approvalDeadline: 86_400_000 },
    guards: {
      wantsLookup: ({ context }) => context.calls[0]?.toolName === 'findOrder',
      mayRefund: ({ context }) => orderToRefund(context) !== undefined,
      hasOpenCall: ({ context }) => context.calls.length > 0,
      isOutOfTurns: ({ context }) => context.turns >= TURNS_MAX,
      isLastTurn: ({ context }) => context.turns === TURNS_MAX - 1,
      knowsOrder: ({ context }) => refundableOrders(context).length > 0,
      isForThisCall: ({ context, event }) =>
        'toolCallId' in event && event.toolCallId === context.calls[0]?.toolCallId,
      isFinal: (_, response: Response) => response.isFinal,
    },
    actions: {
      addMessage: assign(({ context }, content: string) => ({
        messages: [...recentMessages(context), { role: 'user' as const, content }],
        turns: 0,
      })),
      addResponse: enqueueActions(
        ({ context, enqueue }, { messages, toolCalls, text, isFinal }: Response) => {
          enqueue.assign({
            messages: [...context.messages, ...messages],
            calls: toolCalls,
            turns: context.turns + 1,
          })
          if (isFinal) enqueue.emit({ type: 'replied', text: text || APOLOGY })
        },
      ),
      addOrder: assign(({ context }, { order }: { order: Order | undefined }) => ({
        ...closeCall(context, order ? JSON.stringify(order) : 'The customer has no such order.'),
        ...(order && { orders: [...context.orders.filter(({ id }) => id !== order.id), order] }),
      })),
      addRefund: assign(({ context }) => ({
        ...closeCall(context, 'The order is refunded.'),
        refunded: [...context.refunded, orderToRefund(context)!.id],
      })),
      refuseCall: assign(({ context }, reason: string) => closeCall(context, reason)),
      requestApproval: emit(({ context }) => ({
        type: 'approvalRequested' as const,
        toolCallId: context.calls[0]!.toolCallId,
        order: orderToRefund(context)!,
      })),
      apologize: emit({ type: 'replied', text: APOLOGY }),
    },
  })

/** A state that calls the model, and offers it these tools. */
function thinkWith(...activeTools: (keyof typeof tools)[]) {
  const params = ({ event }: { event: { output: Response } }) => event.output
  const actions = { type: 'addResponse', params } as const
  return {
    invoke: {
      src: 'think',
      input: ({ context }: { context: Context }) => ({ messages: context.messages, activeTools }),
      onDone: [
        { guard: { type: 'isFinal', params }, target: 'idle', actions },
        { target: 'choosing', actions },
      ],
      onError: { target: 'idle', actions: 'apologize' },
    },
  } as const
}

/** A transition that tells the model why its call has no effect. */
const refuse = (reason: string) =>
  ({ target: 'choosing', actions: { type: 'refuseCall', params: reason } }) as const

const machineOf = (model: LanguageModel, shop: Shop) =>
  setupOf(model, shop).createMachine({
    id: 'support',
    context: { messages: [], calls: [], orders: [], refunded: [], turns: 0 },
    initial: 'idle',
    states: {
      idle: {
        on: {
          MESSAGE: { target: 'choosing', actions: { type: 'addMessage', params: ({ event }) => event.text } },
          CLOSE: 'closed',
        },
      },
      choosing: {
        always: [
          { guard: 'wantsLookup', target: 'lookingUp' },
          { guard: 'mayRefund', target: 'approval' },
          { guard: 'hasOpenCall', ...refuse('That order was not looked up, or is already refunded.') },
          { guard: 'isOutOfTurns', target: 'idle', actions: 'apologize' },
          { guard: 'isLastTurn', target: 'concluding' },
          { guard: 'knowsOrder', target: 'resolving' },
          { target: 'identifying' },
        ],
      },
      identifying: thinkWith('findOrder'),
      resolving: thinkWith('findOrder', 'refund'),
      // The last allowed call offers no tools, so that the model must answer. On Amazon Bedrock, such a call also hides
      // the earlier tool calls and their results from the model, so repeat what it needs to know in a text message.
      concluding: thinkWith(),
      lookingUp: {
        invoke: {
          src: 'findOrder',
          input: ({ context }) => context.calls[0]!.input.order,
          onDone: {
            target: 'choosing',
            actions: { type: 'addOrder', params: ({ event }) => ({ order: event.output }) },
          },
          onError: refuse('Orders cannot be looked up now.'),
        },
      },
      approval: {
        // Without the tag `defer`, this state would get the customer's deferred messages, and ignore them.
        tags: ['waiting', 'defer'],
        entry: 'requestApproval',
        after: { approvalDeadline: refuse('Nobody has approved the refund in time.') },
        on: {
          APPROVE: { guard: 'isForThisCall', target: 'refunding' },
          DENY: { guard: 'isForThisCall', ...refuse('Our staff has denied the refund.') },
          CLOSE: 'closed',
        },
      },
      refunding: {
        invoke: {
          src: 'refund',
          input: ({ context }) => orderToRefund(context)!,
          onDone: { target: 'choosing', actions: 'addRefund' },
          onError: refuse('The shop has refused the refund.'),
        },
      },
      closed: { type: 'final' },
    },
  })

export function defineSupport(model: LanguageModel, shop: Shop) {
  const decision = z.object({ toolCallId: z.string() })
  return defineMachine({
    machine: machineOf(model, shop),
    version: '1',
    create: () => undefined,
    events: {
      MESSAGE: z.object({ text: z.string().trim().min(1).max(10_000) }),
      APPROVE: decision,
      DENY: decision,
      CLOSE: z.object({}),
    },
    // APPROVE is never deferred, since it could then approve a later call.
    defer: ['MESSAGE', 'CLOSE'],
    unhandled: 'ignore', // a second APPROVE is expected, and is no error
    cancelEvent: { type: 'CLOSE' },
  })
}
