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
  { names, snapshotEvery }: Pick<Plan, 'names' | 'snapshotEvery'>,
  impureBody = false,
) {
  const account = accountDefinition(names, snapshotEvery)
  const excursion = excursionDefinition(names, outside, snapshotEvery)
  return {
    counter: counterDefinition(names, outside, snapshotEvery),
    account,
    transfer: transferDefinition(names, outside, account),
    reminder: reminderDefinition(names, snapshotEvery),
    family: familyDefinition(names, snapshotEvery),
    job: jobDefinition(names, outside, snapshotEvery),
    mailing: mailingDefinition(names, outside, snapshotEvery),
    excursion,
    subscription: subscriptionDefinition(names, snapshotEvery),
    tick: tickDefinition(names),
    tour: tourDefinition(names, outside, excursion, snapshotEvery, impureBody),
  }
}
