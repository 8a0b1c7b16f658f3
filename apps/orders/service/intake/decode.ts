/** Decodes a message's bytes, and finds its fields under the names that shops use. */
import { BadMessage } from './bad-message.ts'
import { folded, givenFields } from './fields.ts'
import { Message } from './schemas.ts'

export const messageBytesMax = 256 * 1024

/** The message types by their folded names, so that `order_created` finds `OrderCreated`. */
const types = new Map(
  Message.options.flatMap(({ shape }) => [...shape.type.values]).map(type => [folded(type), type]),
)
const utf8 = new TextDecoder('utf-8', { fatal: true })

/** The fields of a message under their usual names. Change this to read messages of another shape. */
export function fieldsOf(bytes: Uint8Array): Record<string, unknown> {
  // Folded names are in lower case and have no separators: `orderid` stands for `order_id` and `Order ID` too.
  const fields = Object.fromEntries(
    givenFields(parseObject(bytes)).map(([name, value]) => [folded(name), value]),
  )
  const type = fields.type ?? fields.eventtype ?? fields.event ?? 'OrderCreated'
  return {
    ...fields,
    type: typeof type === 'string' ? types.get(folded(type)) : type,
    orderId: fields.orderid ?? fields.order,
    id: fields.refundid ?? fields.chargebackid ?? fields.disputeid ?? fields.id,
    customer: fields.customer ?? fields.customerid,
    reportedAt: fields.reportedat,
    riskInputs: fields.riskinputs,
    currency: fields.currency ?? fields.currencycode,
    ts: fields.ts ?? fields.at ?? fields.time ?? fields.timestamp ?? fields.createdat,
  }
}

function parseObject(bytes: Uint8Array): object {
  if (bytes.length > messageBytesMax) throw new BadMessage(`expected at most ${messageBytesMax} bytes`)
  let body: unknown
  try {
    body = JSON.parse(utf8.decode(bytes))
  } catch (error) {
    // The error of `JSON.parse` ends with an excerpt of the message, as in `, ..."a":x}" is not valid JSON`. That is
    // cut off, since it may show a signal's value.
    throw new BadMessage(`expected JSON in UTF-8: ${String(error).replace(/, (\.{3})?".*/s, '')}`)
  }
  if (typeof body !== 'object' || body === null || Array.isArray(body))
    throw new BadMessage('expected one JSON object')
  return body
}
