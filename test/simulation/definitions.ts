/** The definitions of all actors in a simulation. */

import { accountDefinition } from './machines/account.ts'
import { counterDefinition } from './machines/counter.ts'
import { excursionDefinition } from './machines/excursion.ts'
import { familyDefinition } from './machines/family.ts'
import { jobDefinition } from './machines/job.ts'
import { mailingDefinition } from './machines/mailing.ts'
import { reminderDefinition } from './machines/reminder.ts'
import { subscriptionDefinition, tickDefinition } from './machines/subscription.ts'
import { tourDefinition } from './machines/tour.ts'
import { transferDefinition } from './machines/transfer.ts'
import type { Outside } from './outside.ts'
import type { Plan } from './plan.ts'

export type Definitions = ReturnType<typeof definitionsFor>

export function definitionsFor(
  outside: Outside,
  { snapshotEvery }: Pick<Plan, 'snapshotEvery'>,
  impureBody = false,
) {
  const account = accountDefinition(snapshotEvery)
  const excursion = excursionDefinition(outside, snapshotEvery)
  return {
    counter: counterDefinition(outside, snapshotEvery),
    account,
    transfer: transferDefinition(outside, account),
    reminder: reminderDefinition(snapshotEvery),
    family: familyDefinition(snapshotEvery),
    job: jobDefinition(outside, snapshotEvery),
    mailing: mailingDefinition(outside, snapshotEvery),
    excursion,
    subscription: subscriptionDefinition(snapshotEvery),
    tick: tickDefinition(),
    tour: tourDefinition(outside, excursion, snapshotEvery, impureBody),
  }
}
