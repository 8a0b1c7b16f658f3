/**
 * The two questions of an order, as activities that ask the profile's cell. An activity's idempotency key contains the
 * order's id, so the key is unique among all cells. As the id of the question, it makes a repeated attempt count once.
 */
import { type ActivityArguments, activity, each } from 'perdure'
import { alwaysRetry } from '../../apps/orders/actors/common/retries.ts'
import { riskProfile } from '../../apps/orders/actors/definitions.ts'
import type { RiskFeatures, SignalFeatures } from '../../apps/orders/actors/fraud/risk-features.ts'
import { answerOrder, type RiskProfileEvent } from '../../apps/orders/actors/fraud/risk-profile.ts'
import type { SignalUse } from '../../apps/orders/actors/fraud/signal-features.ts'
import { reopenIfExpired, signalProfile } from './profile-cell.ts'
import type { WithProfileCell } from './profile-clients.ts'

declare module 'perdure' {
  interface Services {
    /** Only the members of a cell of orders have this service. */
    withProfileCell?: WithProfileCell
  }
}

type Question<Event> = ActivityArguments<{
  readonly key: string
  readonly event: Event
  readonly argument?: unknown
}>

/**
 * While a cell of profiles is down, its orders wait. An error would cancel them, or let them pass without a signal, so
 * every error is retried. The retries pause for an operator before the profiles forget the question's id.
 */
const options = { retry: { maxMs: '10s', pauseAfterMs: '6d' } } as const

const askRiskProfile = activity(
  ({
    input: { key, event, argument },
    idempotencyKey,
    signal,
    services,
  }: Question<RiskProfileEvent>): Promise<RiskFeatures> =>
    alwaysRetry(async () => {
      const { snapshot } = await services.withProfileCell!(key, cell =>
        cell.actor(riskProfile, key).ask(event, { id: idempotencyKey, signal }),
      )
      // A profile that has taken a purchase always has an answer.
      return answerOrder(snapshot.context, Date.now(), argument === true)!
    }),
  options,
)

const askSignalProfile = activity(
  ({
    input: { key, event },
    idempotencyKey,
    signal,
    services,
  }: Question<SignalUse>): Promise<SignalFeatures> =>
    alwaysRetry(async () => {
      const { snapshot } = await services.withProfileCell!(key, cell =>
        cell.actor(signalProfile, key).ask(event, { id: idempotencyKey, signal, ...reopenIfExpired }),
      )
      return signalProfile.selectors.features(snapshot, Date.now())
    }),
  options,
)

/** These replace the order machine's actors of the same names. */
export const questions = { askRiskProfile, askSignalProfiles: each(askSignalProfile) }
