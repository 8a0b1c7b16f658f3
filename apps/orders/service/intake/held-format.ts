/**
 * Until 2.1: keeps a rollback to release 1.7 possible. That release would replay an actor differently if its events had
 * one of the fields that are removed here, so they are stored only from format 13 on.
 */
import type { ClaimMessage } from './claim.ts'
import type { OrderMessage } from './purchase.ts'

type Message = OrderMessage | ClaimMessage

const formatOfNewFields = 13

/** @param format the runtime's `format`. If that is unknown, the message stays as it is. */
export function fitToFormat(message: Message, format: number | undefined): Message {
  if (format === undefined || format >= formatOfNewFields) return message
  if ('claim' in message) {
    if (message.claim.type !== 'CHARGEBACK_LOST') return message
    const { returned: _, ...claim } = message.claim
    return { ...message, claim }
  }
  if ('checksShipment' in message.event) {
    const { checksShipment: _, ...event } = message.event
    return { ...message, event }
  }
  if (message.event.type === 'PURCHASED' && message.event.intake) {
    const { currencyScale: _, ...intake } = message.event.intake
    return { ...message, event: { ...message.event, intake } }
  }
  return message
}
