/** Turns a message about a refund or chargeback into an event for the after-sale actor. */
import { hash } from 'node:crypto'
import type { AfterSaleMessage } from '../../actors/after-sale/context.ts'
import { BadMessage } from './bad-message.ts'
import { readCurrency } from './currency.ts'
import type { IntakeOptions } from './options.ts'
import type { Claim } from './schemas.ts'

/** A message for the order's after-sale actor. */
export interface ClaimMessage {
  readonly orderId: string
  readonly claim: AfterSaleMessage
  /** The options of the command. If it has an `id`, a message with other contents under that id is an IdConflict. */
  readonly options: { readonly id?: string }
}

export function readClaim(message: Claim, intake: IntakeOptions): ClaimMessage {
  const { orderId, ...given } = message
  const options = optionsOf(message)
  if (given.type === 'CHARGEBACK_REVERSED' || given.type === 'CHARGEBACK_LOST')
    return { orderId, claim: given, options }
  // With `asksOrderFirst`, the actor opens no case before the order has said whether it belongs to a shadow run.
  if (given.type === 'REFUND_FAILED') return { orderId, claim: { ...given, asksOrderFirst: true }, options }
  if (given.type === 'REFUND' && intake.trialMode)
    throw new BadMessage(
      'with GATEWAY=off, the service pays no REFUND: refund it yourself, and send REFUNDED',
    )
  if (given.type === 'REFUND' && intake.canRefund === false)
    throw new BadMessage(
      'a REFUND needs the call refundPart: export it from PROVIDERS, or set GATEWAY_REFUND_PART=true if GATEWAY_URL has it. ' +
        'For a refund that was paid elsewhere, send REFUNDED',
    )
  const { currency: named, ...claim } = given
  // No currency is expected here, since a bank may dispute a charge in another currency, and that chargeback counts
  // too.
  const currency = named === undefined ? undefined : readCurrency(named, undefined)
  return {
    orderId,
    claim: {
      ...claim,
      ...(currency && { currency }),
      // A refund that was made elsewhere may take the place of a cancellation's refund that has failed.
      ...(claim.type === 'REFUNDED' && { mayReplace: true }),
    },
    options,
  }
}

function optionsOf(claim: Claim): ClaimMessage['options'] {
  const { type, id } = claim
  // These get no command id, so they never conflict. The actor detects repeats, and opens a case for another amount.
  if (type === 'REFUNDED' || type === 'REFUND_FAILED' || type === 'CHARGEBACK_LOST') return {}
  // The reference is part of the id, so that a repeat does not conflict with an original that was stored without it.
  if ('reference' in claim) return { id: `${type}@${hash('sha256', JSON.stringify([id, claim.reference]))}` }
  return { id: `${type}:${id}` }
}
