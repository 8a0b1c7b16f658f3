/** Recognizes the events that would pass a timer if they were stepped during a pause, in which no timer fires. */

import { childAddress, isBuiltIn } from '../../../../actors/model/address.js'
import type { Command } from '../../../../actors/model/command.js'
import type { Delivery } from '../../../../actors/ports/inbox.js'
import { itemsOf } from '../../../../actors/util/shared-list.js'
import type { OpenCommit } from '../commit/open-commit.js'
import { storedTimeOf } from '../commit/stored-time.js'
import { isRunning } from './room.js'

/** A larger tree is not loaded for each event. Its events count as late, which only delays them. */
const ACTORS_MAX = 100

/** The timers of descendants count too, since the actor may forward the event. */
export function mayBeLate(command: Command, delivery: Delivery, open: OpenCommit): boolean {
  if (open.options.limits.catchUpMsMax === 0 || isBuiltIn(command.target)) return false
  const storedAt = storedTimeOf(command, delivery, open)
  const tree = [command.target]
  for (const address of tree) {
    const actor = open.tryActor(address)
    if (!isRunning(actor)) continue
    const { timers, children } = actor.record
    if (timers.some(({ dueAt }) => dueAt <= storedAt) || tree.length + children.length > ACTORS_MAX)
      return true
    tree.push(...itemsOf(children).map(({ id }) => childAddress(address, id)))
  }
  return false
}
