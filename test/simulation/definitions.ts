/** The definitions of all actors in a simulation. */

import { accountDefinition } from './machines/account.js'
import { counterDefinition } from './machines/counter.js'
import { excursionDefinition } from './machines/excursion.js'
import { familyDefinition } from './machines/family.js'
import { jobDefinition } from './machines/job.js'
import { mailingDefinition } from './machines/mailing.js'
import { reminderDefinition } from './machines/reminder.js'
import { subscriptionDefinition, tickDefinition } from './machines/subscription.js'
import { tourDefinition } from './machines/tour.js'
import { transferDefinition } from './machines/transfer.js'
import type { Outside } from './outside.js'
import type { Plan } from './plan.js'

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
