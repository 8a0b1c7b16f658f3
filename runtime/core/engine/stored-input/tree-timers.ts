/**
 * Does for the timers of an actor's descendants what stored-time.ts does for the actor's own timers: before a command
 * that has waited is stepped, it fires those that were due by the time at which the command was stored.
 *
 * A child's deadline reaches its parent only as a result or a message. So the commands that the actor and its
 * descendants send each other are stepped before the waiting command too.
 *
 * Invariant: the messages between any two actors keep their order. Messages to or from actors outside this tree stay
 * pending.
 */

import { type Address, childAddress, rootOf } from '#actors/model/address.ts'
import type { Command } from '#actors/model/command.ts'
import type { Steps } from '../commit/extension.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import { dueTimers } from '../inbox/due-actors.ts'
import type { ActorInstance } from '../step/actor-instance.ts'
import { ROUNDS_MAX, racesTimers } from './stored-time.ts'

/** The most descendants that are loaded for one command. The nearest come first. */
const DESCENDANTS_MAX = 1_000
/** The most steps that may come before one command, since the actors of a tree may message each other endlessly. */
const STEPS_MAX = 4 * DESCENDANTS_MAX

/**
 * A cache that saves a walk of the tree for each command. For each commit and actor, it has the earliest time at which
 * a descendant's timer may be due, and how many of the commit's entries that answer covers.
 */
const earliest = new WeakMap<OpenCommit, Map<Address, { readonly dueAt: number; readonly entries: number }>>()

/**
 * If a descendant has a timer that was due by `storedAt`, steps all such timers of the actor and its descendants in
 * their order.
 */
export function fireEarlierTimersOfTree(command: Command, storedAt: number, steps: Steps): void {
  const { open } = steps
  const { target } = command
  // Messages within the tree are left out. `takeWithin` steps those, and would otherwise enter this function again.
  if (!racesTimers(command, open) || isWithin(rootOf(target), command)) return
  const end = open.size + STEPS_MAX
  for (
    let round = 0, until = storedAt;
    round < ROUNDS_MAX && mayHaveTimerBelow(target, until, open);
    round++
  ) {
    const { position } = open
    // An earlier event may be on its way to the child whose timer it cancels.
    takeWithin(rootOf(target), end, steps)
    for (const due of dueTimers(treeOf(target, open), until)) {
      if (open.size < end) steps.take(due.command)
      takeWithin(rootOf(target), end, steps)
    }
    // Timers have fired, and the cached time can only fall, so the tree must be read again. A round that has added no
    // entry is the last.
    earliest.get(open)?.delete(target)
    if (open.position === position) break
    // These steps may have set a timer without a delay. It is due now, and so is not earlier than the command.
    until = Math.min(storedAt, open.now - 1)
  }
}

/** Whether a descendant of the actor may have a timer that is due by `until`. Only a false answer is certain. */
export function mayHaveTimerBelow(address: Address, until: number, open: OpenCommit): boolean {
  if (!open.tryActor(address)?.record.children.length) return false
  const byActor = earliest.getOrInsertComputed(open, () => new Map())
  const known = byActor.get(address)
  let dueAt: number = known?.dueAt ?? Number.POSITIVE_INFINITY
  const prefix = `${address}/`
  // The first call of a commit walks the tree. Later calls read only the actors that were stepped since.
  for (const { record } of known ? open.stepped.slice(known.entries) : treeOf(address, open))
    if (record.address.startsWith(prefix))
      for (const timer of record.timers) dueAt = Math.min(dueAt, timer.dueAt)
  byActor.set(address, { dueAt, entries: open.stepped.length })
  return dueAt <= until
}

/**
 * Returns the actor and its descendants, except those whose timers cannot fire because they have ended or are
 * quarantined.
 */
function treeOf(top: Address, open: OpenCommit): ActorInstance[] {
  const addresses = [top]
  const running: ActorInstance[] = []
  // This is a breadth-first walk: the loop also visits the addresses that it appends.
  for (const address of addresses) {
    const actor = open.tryActor(address)
    if (actor?.record.status !== 'active') continue
    if (actor.record.quarantine === undefined) running.push(actor)
    for (const { id } of actor.record.children)
      if (addresses.length <= DESCENDANTS_MAX) addresses.push(childAddress(address, id))
  }
  return running
}

/** Steps the pending commands within the tree, until none is left or the commit has the size `end`. */
function takeWithin(root: Address, end: number, steps: Steps): void {
  const { open } = steps
  while (open.size < end) {
    const commands = open.pending.extract(command => isWithin(root, command))
    if (commands.length === 0) return
    open.changesPending = true
    for (const command of commands) steps.take(command)
  }
}

function isWithin(root: Address, { sender, target }: Command): boolean {
  return sender !== undefined && rootOf(sender) === root && rootOf(target) === root
}
