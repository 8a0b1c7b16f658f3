/** A cell of orders is an ordinary cluster whose source reads the cell's stream, and whose orders ask other cells. */
import { connect, createRuntime, defineMachine, type Runtime } from 'perdure'
import { streamSource } from 'perdure/nats'
import type { AfterSaleMessage } from '../../apps/orders/actors/after-sale/context.ts'
import { afterSale, currentOrder } from '../../apps/orders/actors/definitions.ts'
import { lookUpsIn } from '../../apps/orders/actors/look-ups.ts'
import type { OrderServices } from '../../apps/orders/actors/order/activities.ts'
import type { OrderEvent } from '../../apps/orders/actors/order/events.ts'
import { forwardFraudReports, relays } from './fraud-reports.ts'
import { type CellAddress, type MemberOptions, profileActors, shardsPerCell } from './profile-cell.ts'
import { connectToProfileCells } from './profile-clients.ts'
import { questions } from './questions.ts'

export interface OrderMemberOptions extends MemberOptions {
  readonly stream: string
  readonly profileCells: readonly CellAddress[]
}

/** The service's order with other actors for its two questions. A cell begins empty, so it needs no earlier version. */
export const order = defineMachine({
  ...currentOrder,
  machine: currentOrder.machine.provide({ actors: questions }),
  previous: [],
})

export const orderActors = [order, afterSale, ...relays]

/** Refunds and chargebacks go to the after-sale actor, which has the order's id as its key. */
function isForAfterSale(event: OrderEvent | AfterSaleMessage): event is AfterSaleMessage {
  return event.type.startsWith('REFUND') || event.type.startsWith('CHARGEBACK')
}

export async function joinOrderCell(
  { address, path, limits, stream, profileCells }: OrderMemberOptions,
  services: OrderServices,
): Promise<Runtime> {
  const withProfileCell = connectToProfileCells(
    profileCells.map(cell => () => connect({ actors: profileActors, limits, ...cell })),
  )
  const shop = streamSource({
    name: 'orders',
    stream,
    route(message, to) {
      const { orderId, event } = message.json<{ orderId: string; event: OrderEvent | AfterSaleMessage }>()
      if (isForAfterSale(event)) to.actor(afterSale, orderId).send(event)
      else to.actor(order, orderId).send(event)
    },
  })
  const starting: Promise<Runtime> = createRuntime({
    actors: orderActors,
    services: { ...services, withProfileCell, lookUps: lookUpsIn(() => starting) },
    path,
    limits,
    cluster: { ...address, shards: shardsPerCell },
    sources: [shop],
  })
  const member = await starting
  await forwardFraudReports(member, address.name, withProfileCell)
  return member
}
