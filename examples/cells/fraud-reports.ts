/**
 * Takes chargebacks to the cells of profiles. The after-sale actor reports a fraud to the profiles in its own cluster.
 * So a cell of orders has relays under the profiles' types. A relay publishes each report, and a consumer forwards it.
 */
import { type Client, defineMachine } from 'perdure'
import { emit, setup } from 'xstate'
import { riskProfile } from '../../apps/orders/actors/definitions.ts'
import type { FraudReport } from '../../apps/orders/actors/fraud/risk-profile.ts'
import { reopenIfExpired, signalProfile } from './profile-cell.ts'
import type { WithProfileCell } from './profile-clients.ts'

function defineRelay(type: string) {
  const machine = setup({ types: { events: {} as FraudReport, emitted: {} as FraudReport } }).createMachine({
    id: type,
    on: { CHARGEBACK: { actions: emit(({ event }) => event) } },
  })
  return defineMachine({ machine, version: 'relay', create: () => undefined })
}

const customerRelay = defineRelay(riskProfile.type)
const signalRelay = defineRelay(signalProfile.type)

export const relays = [customerRelay, signalRelay]

export async function forwardFraudReports(
  member: Client,
  cellName: string,
  withProfileCell: WithProfileCell,
): Promise<void> {
  // A group's idempotency key is unique only within its cluster, and the profiles get reports from all cells.
  const idOption = (idempotencyKey: string) => ({ id: `${cellName}:${idempotencyKey}` })

  const customers = await member.consumerGroup('customer-reports', customerRelay, { from: 'start' })
  customers.consume(
    ({ key, event, idempotencyKey }) =>
      withProfileCell(key, cell => cell.actor(riskProfile, key).send(event, idOption(idempotencyKey))),
    { local: true },
  )
  const signals = await member.consumerGroup('signal-reports', signalRelay, { from: 'start' })
  signals.consume(
    ({ key, event, idempotencyKey }) =>
      withProfileCell(key, cell =>
        cell.actor(signalProfile, key).send(event, { ...idOption(idempotencyKey), ...reopenIfExpired }),
      ),
    { local: true },
  )
}
