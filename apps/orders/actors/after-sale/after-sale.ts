/**
 * The time after the sale: the refunds, chargebacks, releases and later cases of one order, under the order's id. It
 * starts with the first of them, so an order that has none costs nothing.
 *
 *   order     idle → finding → asking → idle ⇄ waiting     tells the order the news, and learns what is left to refund
 *             waiting → rereading → idle                   looks for messages that came after the order's end
 *   gateway   idle ⇄ paying, releasing                     pays the refund that was accepted, or releases holds
 *
 * An open order reserves each refund in the step in which it answers. So of a refund and a cancellation that race, the
 * second gets only what the first has left.
 */
import { assign, type DoneActorEvent, enqueueActions } from 'xstate'
import { afterSaleType } from '../common/messages.ts'
import type { OrderSearch } from './activities.ts'
import { addIncident } from './case-causes.ts'
import { firstRefund, openReleases, type Release } from './context.ts'
import { onMessages } from './messages.ts'
import { applyGatewayAnswers, buildReservationRequest, partKeyOf } from './money.ts'
import { rereadMs } from './polling.ts'
import { afterSaleSetup, createEntry } from './setup.ts'

const isFound = ({ event }: { event: DoneActorEvent<OrderSearch> }): boolean => Boolean(event.output)

/** Asks the order again if something has changed since the last ask. Whatever makes such a change sets `hasNews`. */
const onNews = { guard: 'hasNews', target: 'finding' } as const

export const afterSaleMachine = afterSaleSetup.createMachine({
  id: afterSaleType,
  context: ({ input: { orderId } }) => ({
    orderId,
    refunds: [],
    chargebacks: [],
    reversals: [],
    cases: [],
    sale: undefined,
    hasNews: false,
    asked: undefined,
  }),
  on: onMessages,
  type: 'parallel',
  states: {
    order: {
      initial: 'idle',
      states: {
        idle: {
          entry: ['updateCases', 'reportFraud'],
          always: [
            onNews,
            // Without news, the actor sets a timer only if it must poll the order for an answer, must ask now and then
            // so that the order is not deleted, or is still looking for late messages in the order's history.
            { guard: 'isWatching', target: 'waiting' },
            { guard: 'keepsOrder', target: 'waiting' },
            { guard: 'isRereading', target: 'waiting' },
          ],
        },
        waiting: {
          always: onNews,
          after: { nextQuestion: [{ guard: 'isRereading', target: 'rereading' }, { target: 'finding' }] },
        },
        rereading: {
          invoke: {
            src: 'findEnding',
            input: ({ context }) => context.orderId,
            onDone: {
              target: 'idle',
              actions: enqueueActions(({ context, event: { output }, enqueue, check }) => {
                enqueue({ type: 'takeEnding', params: output })
                // Stop rereading when no late message could matter any more, or when the time for them is over.
                if (!output.mayChange || Date.now() >= context.rereadsSince! + rereadMs)
                  enqueue.assign({ rereadsSince: undefined })
                // While the actor rereads, each timer of `waiting` leads here, so an ask that is needed must follow
                // now.
                if (check('isWatching') || check('keepsOrder')) enqueue.assign({ hasNews: true })
              }),
            },
            // The reads are retried without end, so they fail only if an operator settles them. As after a result, an
            // ask that is due must follow now.
            onError: 'finding',
          },
        },
        // An ask would create the order if it did not exist, so the actor first checks with a read that it does.
        finding: {
          entry: assign({ hasNews: false }),
          invoke: {
            src: 'findOrder',
            input: ({ context }) => context.orderId,
            onDone: [
              {
                guard: isFound,
                target: 'asking',
                actions: enqueueActions(({ event, enqueue }) => {
                  // Release 1.2 recorded `true` instead of 'found', and its histories must replay without this action.
                  if (event.output === 'found') enqueue('beginClosingRefundCases')
                }),
              },
              // The order does not exist: either its first message has yet to come, or it was deleted.
              { target: 'idle', actions: 'goOnWithoutOrder' },
            ],
            // `hasNews` is cleared, so `idle` might never ask again. `waiting` always sets a timer.
            onError: 'waiting',
          },
        },
        asking: {
          entry: assign(({ context }) => ({ asked: buildReservationRequest(context), hasNews: false })),
          invoke: {
            src: 'askOrder',
            input: ({ context }) => ({ key: context.orderId, event: context.asked! }),
            onDone: {
              target: 'idle',
              actions: enqueueActions(({ context, event: { output: sale }, enqueue }) => {
                // The order had a purchase and now has none. So it was deleted, and a late message or this ask has
                // created an empty order in its place.
                if (context.sale?.purchase && !sale.purchase) return enqueue('goOnWithoutOrder')
                // ORDER_CANCELLED may have overtaken this answer. An answer from before the order's end must not
                // replace the `sale` of that event.
                if (sale.hasEnded || !context.sale?.hasEnded) enqueue.assign({ sale })
                // First find the charges that refunds made at the gateway have reduced. Then accept or refuse the next
                // refund, from what is left.
                enqueue('placeExternal')
                enqueue({ type: 'judgeNext', params: sale })
              }),
            },
            // The ask fails if the order throws an error that is no bug. `idle` opens the case of a refund that is
            // still unmatched after a day, and polls while a message waits for the order.
            onError: 'idle',
          },
        },
      },
    },
    gateway: {
      initial: 'idle',
      states: {
        idle: {
          always: [
            { guard: 'hasRefundToPay', target: 'paying' },
            { guard: 'hasHoldToRelease', target: 'releasing' },
          ],
        },
        paying: {
          invoke: {
            src: 'refundParts',
            input: ({ context }) => {
              const [{ orderId, sale }, refund] = [context, firstRefund(context, 'paying')!]
              const currency = sale?.purchase?.currency
              return refund.parts.map(part => {
                const { key: chargeKey, receiptId, amount, reference } = part
                const request = { key: partKeyOf(part, refund), orderId, chargeKey, receiptId, amount }
                return { ...request, ...(currency && { currency }), ...(reference && { reference }) }
              })
            },
            onDone: {
              target: 'idle',
              actions: enqueueActions(({ context, event, enqueue }) => {
                enqueue({
                  type: 'setRefund',
                  params: applyGatewayAnswers(firstRefund(context, 'paying')!, event.output),
                })
                // Apply the failures that the gateway reported while the refund was still being paid.
                for (const failure of context.failures ?? [])
                  if (failure.returned === undefined) enqueue({ type: 'applyFailure', params: failure })
                enqueue('updateCases')
              }),
            },
          },
        },
        releasing: {
          invoke: {
            src: 'releaseAll',
            input: ({ context }) =>
              openReleases(context).map(({ status: _, ...hold }) => ({ ...hold, orderId: context.orderId })),
            onDone: {
              target: 'idle',
              actions: enqueueActions(({ context, event, enqueue }) => {
                const releases = openReleases(context).map(({ status: _, ...hold }, index): Release => {
                  const result = event.output[index]
                  if (result?.status !== 'fulfilled') return { ...hold, status: 'failed' }
                  // An operator may settle a call as done without an answer.
                  const released = result.value?.released ?? true
                  enqueue.emit(createEntry(context, 'RELEASED', 'payment', { ...hold, released }))
                  return { ...hold, status: released ? 'released' : 'unchanged' }
                })
                enqueue.assign({ releases })
                if (releases.some(({ status }) => status === 'failed'))
                  enqueue.assign({ incidents: addIncident(context, 'unreleased'), hasNews: true })
              }),
            },
          },
        },
      },
    },
  },
})
