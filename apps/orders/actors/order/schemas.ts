/**
 * Schemas of an order's events, as Standard Schemas; zod or valibot would work as well. An invalid event is refused
 * before anything is stored. Additional fields are allowed.
 */
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { fields } from '../common/fields.ts'
import type { OrderEvent } from './events.ts'

const fact = fields({ at: 'number' })
const shipmentFact = fields({ at: 'number', shipment: 'string?' })

export const orderSchemas = {
  PURCHASED: fields(
    { at: 'number', customer: 'string', items: 'array', payments: 'array', estimated: 'number?' },
    { items: { price: 'number', freight: 'number' }, payments: { value: 'number' } },
  ),
  PURCHASE_CHECK: fields({ digest: 'string' }),
  PAYMENT_APPROVED: fact,
  HANDED_TO_CARRIER: shipmentFact,
  DELIVERED: shipmentFact,
  ESTIMATED_DELIVERY_DEADLINE: fact,
  CANCEL: fields({ at: 'number?', reason: 'string', onlyShipment: 'string?' }),
  APPROVE: fields({ at: 'number?', by: 'string' }),
  REFUSE: fields({ at: 'number?', by: 'string', reason: 'string' }),
  LEAVE_OUT: fields({ by: 'string' }),
  RETRY_UNDO: fields({ at: 'number?', by: 'string' }),
  SETTLED_BY_HAND: fields({ at: 'number?', by: 'string', note: 'string' }),
  CLOSE_CASE: fields({ case: 'string', by: 'string', note: 'string' }),
  AFTER_SALE: fields({ refunded: 'number', wanted: 'number', isChargedBack: 'boolean' }),
} satisfies Record<OrderEvent['type'], StandardSchemaV1>
