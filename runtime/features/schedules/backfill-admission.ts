/**
 * Refuses a backfill whose ticks its schedule would refuse. A schedule counts the ticks only after it has acknowledged
 * the event, so the sender would not learn of that refusal.
 */

import { InvalidEventError } from '#actors/errors/errors.ts'
import type { Address } from '#actors/model/address.ts'
import { countTicks } from './activities.ts'
import { backfillTicks } from './ticks.ts'
import type { RunsContext, ScheduleAccess, ScheduleContext } from './types.ts'

export interface BackfillFields {
  readonly from?: unknown
  readonly to?: unknown
  readonly rerun?: unknown
}

interface FoundSchedule {
  readonly address: Address
  /** Absent if the schedule does not exist. */
  readonly context: ScheduleContext | undefined
  readonly access: ScheduleAccess
  readonly now: number
}

/** Returns the reason to refuse the event, or undefined. A malformed event is left to the schedule's schema. */
export async function backfillRefusal(
  { from, to, rerun }: BackfillFields,
  { address, context, access, now }: FoundSchedule,
): Promise<InvalidEventError | undefined> {
  if (typeof from !== 'number' || typeof to !== 'number') return undefined
  if (from > to) return new InvalidEventError(address, "'from' to be no later than 'to'", `${from} and ${to}`)
  if (context === undefined) return undefined
  const { id, plan } = context
  const period = { pattern: plan.pattern, after: from - 1, until: Math.min(to, now) }
  // A schedule of format 4 has no runs yet.
  const { runs: waiting = [] } = context as Partial<RunsContext>
  try {
    // Counting asks every shard for the actors of the ticks, which matters only if `retainMs` may have deleted some.
    if (rerun === true || !access.mayHaveDeleted(plan.type, from)) backfillTicks(period)
    else await countTicks(access, { id, type: plan.type, ...period, waiting, rerun: false })
    return undefined
  } catch (error) {
    if (!(error instanceof RangeError)) throw error
    return new InvalidEventError(address, 'ticks to start', error.message)
  }
}
