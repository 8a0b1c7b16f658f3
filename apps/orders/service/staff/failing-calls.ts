/** Shows the calls of an order that keep failing, such as a refund that the gateway refuses. */
import { html } from 'hono/html'
import type { Client, PendingWork } from 'perdure'
import { messageOf } from '../../actors/common/retries.ts'
import { afterSale, order } from '../definitions.ts'
import { type Html, section, timeText } from './layout.ts'
import type { OrderFile } from './open-cases.ts'

export type FailingCall = Pick<PendingWork, 'src' | 'state' | 'lastError' | 'nextAt'>

/** By the name of the activity. */
const callWords: Readonly<Record<string, string>> = {
  charge: 'The charge',
  refund: 'The refund of the cancellation',
  refundParts: 'A refund',
  releaseAll: 'The release of the payment',
  bookAll: 'The booking with the carrier',
  cancelBooking: 'The cancellation of the booking',
  notify: 'The mail to the customer',
  askReviewer: 'The mail to the reviewers',
  score: 'The fraud check',
}

export async function readFailingCalls(client: Client, file: OrderFile): Promise<FailingCall[]> {
  const pending = await Promise.all([
    file.order?.status === 'active' ? client.actor(order, file.orderId).pending() : [],
    file.afterSale ? client.actor(afterSale, file.orderId).pending() : [],
  ])
  return pending.flat().filter(({ state, lastError }) => lastError !== undefined || state === 'paused')
}

export function failingCallsSection(calls: readonly FailingCall[]): Html | undefined {
  if (calls.length === 0) return undefined
  const lines = calls.map(
    call => html`<p><strong>${callWords[call.src] ?? `The call ${call.src}`} is failing.</strong> ${describeNextStep(call)}
${call.lastError !== undefined && html`<q>${messageOf(call.lastError)}</q>`}</p>`,
  )
  return section('What holds this order up', html`${lines}`)
}

function describeNextStep({ state, nextAt }: FailingCall): string {
  if (state === 'paused') return 'It is paused until an operator settles it in the console.'
  return nextAt ? `The service tries again on ${timeText(nextAt.getTime())}.` : 'The service is trying again.'
}
