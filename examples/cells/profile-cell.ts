/** A cell of profiles is an ordinary cluster that runs only the profiles of customers and signals. */
import { createRuntime, defineMachine, type Runtime, type RuntimeOptions } from 'perdure'
import { riskProfile } from '../../apps/orders/actors/definitions.ts'
import { signalProfileOptions } from '../../apps/orders/actors/fraud/signal-profile.ts'

/** Each cell may have NATS servers of its own. */
export interface CellAddress {
  readonly name: string
  readonly servers: string
}

export interface MemberOptions {
  readonly address: CellAddress
  readonly path: string
  readonly limits: NonNullable<RuntimeOptions['limits']>
}

export const shardsPerCell = 4

/**
 * The service's profile of a signal remembers ids for a minute. Here a question comes from another cluster, and is
 * retried for much longer (questions.ts). So the profile remembers ids for 7 days, as a customer's profile does.
 */
export const signalProfile = defineMachine({ ...signalProfileOptions, rememberIdsMs: '7d' })

/** An expired profile of a signal is kept for those 7 days too. An event with this option begins a new profile. */
export const reopenIfExpired = { start: {} } as const

export const profileActors = [riskProfile, signalProfile]

export function joinProfileCell({ address, path, limits }: MemberOptions): Promise<Runtime> {
  return createRuntime({
    actors: profileActors,
    path,
    limits,
    cluster: { ...address, shards: shardsPerCell },
  })
}
