/** Reads a message that has come over HTTP. Unlike the stream's `route`, this can look up the message's order. */
import type { Client } from 'perdure'
import { BadMessage } from '../intake/bad-message.ts'
import type { ClaimMessage } from '../intake/claim.ts'
import { fieldsOf } from '../intake/decode.ts'
import { key } from '../intake/fields.ts'
import { readMessage } from '../intake/intake.ts'
import type { IntakeOptions } from '../intake/options.ts'
import type { OrderMessage } from '../intake/purchase.ts'
import { findPurchase } from './find-purchase.ts'

/**
 * A refund or chargeback without a currency has that of its order, which decides whether "12.500" is an amount. Few
 * messages need that, so the order is read only after the message was refused.
 * @throws BadMessage
 */
export async function readForOrder(
  client: Client,
  bytes: Uint8Array,
  options: IntakeOptions,
): Promise<OrderMessage | ClaimMessage> {
  try {
    return readMessage(bytes, Date.now(), options)
  } catch (error) {
    if (!(error instanceof BadMessage)) throw error
    const fields = fieldsOf(bytes)
    const orderId = key.safeParse(fields.orderId).data
    const isClaim = /^(REFUND|CHARGEBACK)/.test(String(fields.type))
    if (!isClaim || orderId === undefined) throw error
    return readMessage(bytes, Date.now(), options, (await findPurchase(client, orderId))?.currency)
  }
}
