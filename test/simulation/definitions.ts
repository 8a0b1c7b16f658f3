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
import type { World } from './world.js'

export type Definitions = ReturnType<typeof definitionsFor>

export function definitionsFor(world: World, snapshotEvery: number, impureBody = false) {
  const account = accountDefinition(snapshotEvery)
  const excursion = excursionDefinition(world, snapshotEvery)
  return {
    counter: counterDefinition(world, snapshotEvery),
    account,
    transfer: transferDefinition(world, account),
    reminder: reminderDefinition(snapshotEvery),
    family: familyDefinition(snapshotEvery),
    job: jobDefinition(world, snapshotEvery),
    mailing: mailingDefinition(world, snapshotEvery),
    excursion,
    subscription: subscriptionDefinition(snapshotEvery),
    tick: tickDefinition,
    tour: tourDefinition(world, excursion, snapshotEvery, impureBody),
  }
}
