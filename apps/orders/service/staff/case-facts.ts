/** What the form of a case says about it, besides the text of its kind. */
import { hash } from 'node:crypto'
import { reviewReasonOf, unreversedChargebacks } from '../../actors/after-sale/context.ts'
import { summarizeReports } from './carrier.ts'
import { findRefund, mayHavePaidOtherwise, subjectOf } from './case-amounts.ts'
import type { FullFile } from './history.ts'
import { amountText } from './layout.ts'
import type { OpenCase, OrderFile } from './open-cases.ts'
import { problemInWords } from './payments.ts'

/** A case's form sends this digest back, so that an answer counts only for the facts that the reviewer has seen. */
export function digestOfCase(open: OpenCase, file: FullFile): string {
  // A cancellation that has failed again after a retry may read the same as before.
  const retriedAt = file.facts.RETRY_UNDO
  const shown = [open.title, open.amount, open.held, factsOf(open, file), summarizeReports(file), retriedAt]
  return hash('sha256', JSON.stringify(shown), 'base64url')
}

/** Returns the lines that say what a case is about. Some kinds name their subject in the case's id. */
export function factsOf(open: OpenCase, file: OrderFile): string[] {
  const subject = subjectOf(open)
  switch (open.kind) {
    case 'unresolved':
      return unresolvedFacts(file)
    case 'partCancel':
      return [`The shipment of ${subject}. Reason: ${file.order?.context.partCancel?.reason}`]
    case 'unknownShipment':
      return [`The report names the shipment ${subject}`]
    case 'unmatched':
      return [`About the ${subject.replace(':', ' ')}`]
    case 'chargeback':
    case 'reversal':
      return [`About the chargeback ${subject}`]
    case 'unpaidRefund':
    case 'gatewayRefund': {
      const refund = findRefund(subject, file.afterSale)
      const doubt = refund && reviewReasonOf(refund, file.afterSale!)
      // A case without a subject is about the refund of the order's cancellation.
      return subject === ''
        ? []
        : [
            `About the refund ${refund?.id ?? subject}${doubt ? `: ${problemInWords(doubt, file.purchase?.currency)}` : ''}`,
          ]
    }
    default:
      return []
  }
}

/**
 * Lists the steps of a cancellation that have failed. A step is a `refund`, a `retract` (the mail that takes back the
 * order's confirmation), or a `cancelBooking`.
 */
function unresolvedFacts({ order, afterSale, purchase }: OrderFile): string[] {
  const { unresolved = [], failure } = order?.context ?? {}
  const failed = unresolved.map(step => {
    if (step.by === 'refund') return `Not refunded: ${amountText(step.amount, purchase?.currency)}`
    return step.by === 'retract' ? 'The customer got no mail' : `Still booked: the shipment of ${step.seller}`
  })
  const isDisputed = afterSale && unreversedChargebacks(afterSale).length > 0
  const mayPayTwice =
    afterSale && mayHavePaidOtherwise(afterSale) && unresolved.some(({ by }) => by === 'refund')
  const cause = isDisputed ? 'A chargeback stands' : 'A refund was made at the gateway'
  const warning = `${cause}. If you try again, the customer may get the money twice.`
  return [...failed, `The last error: ${failure}`, ...(mayPayTwice ? [warning] : [])]
}
