/**
 * Versions that only stored directories still need, since an actor keeps the version with which it started. A new shop
 * can delete this folder, and `previous` and `migrate` in definitions.ts.
 *
 * Versions 1 and 2 have the states of version 3, but an outage cancels them.
 */
import { createStore } from '@xstate/store'
import { type ActivityArguments, activity, defineMachine, defineStore, each } from 'perdure'
import { model1, model2 } from '../fraud/models.ts'
import { featuresAt, filePurchase } from '../fraud/risk-features.ts'
import { emptyProfile, type RiskProfile, type RiskProfileEvent, riskQuestion } from '../fraud/risk-profile.ts'
import { riskProfileOptions } from '../fraud/risk-profile-options.ts'
import { type FraudModel, type FraudVerdict, scoreFraud } from '../fraud/scoring.ts'
import type { FraudCase } from '../fraud/signals.ts'
import type {
  BookingRequest,
  ChargeRequest,
  Notice,
  RefundRequest,
  ReviewRequest,
} from '../order/activities.ts'
import { orderOptions, type SharedOptions } from '../order/options.ts'
import { createAgent } from './agent.ts'
import { orderMachine } from './order.ts'

/**
 * Retried for half an hour; then the order is cancelled. The limit is a time and not a number of attempts, since
 * attempts lost in a crash count too.
 */
const policy = {
  retry: { attempts: 1_000, initialMs: 50, factor: 2, maxMs: 2_000, nonRetryable: ['CardDeclined'] },
  attemptMs: 10_000,
  overallMs: 30 * 60_000,
  // A canceled order undoes each request that it has made.
  inDoubt: 'ignore' as const,
}

/** Refunds are retried for some eight hours before an operator has to act. */
const compensationPolicy = {
  retry: { attempts: 1_000, initialMs: 50, factor: 2, maxMs: 30_000, nonRetryable: ['AlreadyHandedOver'] },
  attemptMs: 10_000,
}

const activities = {
  charge: activity(
    ({ input, signal, services }: ActivityArguments<ChargeRequest>) => services.charge(input, signal),
    policy,
  ),
  notify: activity(
    ({ input, signal, services }: ActivityArguments<Notice>) => services.notify(input, signal),
    policy,
  ),
  askReviewer: activity(
    ({ input, signal, services }: ActivityArguments<ReviewRequest>) => services.askReviewer(input, signal),
    policy,
  ),
  bookAll: each(
    activity(
      ({ input, signal, services }: ActivityArguments<BookingRequest>) => services.book(input, signal),
      policy,
    ),
  ),
  refund: activity(
    ({ input, signal, services }: ActivityArguments<RefundRequest>) => services.refund(input, signal),
    compensationPolicy,
  ),
  cancelBooking: activity(
    ({ input, signal, services }: ActivityArguments<BookingRequest>) => services.cancelBooking(input, signal),
    compensationPolicy,
  ),
}

/** Derives the machine of version 1 or 2 from that of version 3, with the retry policies above and this fraud model. */
function machineWith(model: FraudModel): typeof orderMachine {
  const fraudAgent = createAgent<FraudCase, FraudCase, FraudVerdict>({
    id: 'fraud',
    perceive: facts => facts,
    reason: facts => ({ answer: scoreFraud(model, facts) }),
    turnsMax: 1,
  })
  return orderMachine.provide({
    actors: { ...activities, fraudAgent },
    guards: {
      // Unlike in version 3, a mail that could not be sent leaves the order to an operator too.
      isCompensated: ({ context }) => context.compensations.length === 0 && context.unresolved.length === 0,
    },
  })
}

/** Versions 1, 2 and 3. `shared` has the options that a program gives to all versions. */
export function earlierOrders(shared: SharedOptions = {}) {
  const options = { ...orderOptions, ...shared }
  const v1 = defineMachine({ ...options, machine: machineWith(model1), version: '1' })
  const v2 = defineMachine({ ...options, machine: machineWith(model2), version: '2', previous: [v1] })
  return [
    v1,
    v2,
    defineMachine({ ...options, machine: orderMachine, version: '3', previous: [v1, v2] }),
  ] as const
}

/**
 * Version 1 of the risk profile. Unlike version 2, it does not count a purchase that has a later time but arrived
 * earlier.
 */
export const riskProfileV1 = defineStore({
  store: createStore({
    context: emptyProfile,
    on: {
      PURCHASE: (profile: RiskProfile, { at, amount }: Omit<RiskProfileEvent, 'type'>): RiskProfile => {
        const firstAt = Math.min(profile.firstAt ?? at, at)
        const earlier = profile.purchases.filter(([time]) => time <= at)
        return {
          purchases: filePurchase(profile.purchases, [at, amount]),
          firstAt,
          features: featuresAt(earlier, at, firstAt),
        }
      },
    },
  }),
  version: '1',
  ...riskProfileOptions,
  selectors: { [riskQuestion]: snapshot => snapshot.context.features },
})
