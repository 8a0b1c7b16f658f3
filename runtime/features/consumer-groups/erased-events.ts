/**
 * Removes the events of erased actors from the consumer groups of a shard. A group has copies of those that its consumers gave up: in dead
 * letters, in the entries of its history, in the errors of its recent commands, and in its state after a retry.
 *
 * So an erasure drops those letters and prunes the group's whole history, with a base record that is free of the copies. A replay begins at
 * that base, so members of any version follow it. Pending events are marked, because a consumer may be about to give one up.
 */

import { joined } from '#actors/codec/split-bytes.ts'
import { type Address, typeOf } from '#actors/model/address.ts'
import { auditKeyOf, ERASED } from '#actors/model/audit.ts'
import type { ActorEvent, Command } from '#actors/model/command.ts'
import type { ActorRecord, RecentCommand } from '#actors/model/record.ts'
import type { Journal } from '#actors/ports/journal.ts'
import type { ActorInstance, ErasingCommit } from '#runtime/core/engine/index.ts'
import { actorHashOf, NO_MOVE, publisherIn, publisherOf } from './group-actor.ts'
import type { GroupState } from './group-state.ts'
import { groupsIn } from './unread-events.ts'

export function eraseEvents(erased: readonly Address[], commit: ErasingCommit, journal: Journal): void {
  const roots = new Set(erased)
  const actors = erased.map(actorHashOf)
  // A consumer that finds its event gone, before the erasure has marked it, knows only the hash of its actor.
  const isOfErased = (event: ActorEvent) => {
    const publisher = publisherOf(event)
    return publisher === undefined ? actors.includes(event.actor as number) : roots.has(publisher)
  }
  for (const group of [...groupsIn(journal)]) {
    // A group that is itself erased needs nothing. `rewrite` returns false if the group is known never to have read the
    // types of those actors.
    if (roots.has(group) || !commit.rewrite(noChangeOf(group), before => withoutEvents(before, roots)))
      continue
    commit.dropLetters(
      journal.deadLetters(undefined, Number.MAX_SAFE_INTEGER, { group, actors }),
      ({ command }) => command.target === group && command.kind === 'message' && isOfErased(command.event),
    )
  }
}

/** Returns a command that changes nothing. A history always keeps its last entry, so that entry must hold no event. */
function noChangeOf(group: Address): Command {
  return { kind: 'message', commandId: ERASED, sender: group, target: group, event: { ...NO_MOVE } }
}

/**
 * Returns the group's record without the copies of those actors' events, or undefined if it has never read their types.
 */
function withoutEvents(
  { record, binding }: ActorInstance,
  roots: ReadonlySet<Address>,
): ActorRecord | undefined {
  const { logic } = binding
  const stored = logic.decode(joined(record.state))
  const state = logic.snapshot(stored).context as GroupState
  // Letters outlive the removal of their group, and an earlier group of this name may have read any type.
  const type = state.generation === 1 ? state.source?.type : undefined
  if (type !== undefined && ![...roots].some(root => typeOf(root) === type)) return undefined
  const byHash = new Map([...roots].map(root => [actorHashOf(root), root]))
  const pending = state.pending.map(event => {
    const root = byHash.get(event.actor)
    const copy = event.retried?.copy
    // Two actors may have the same hash. If the event has a copy, the address in that copy decides.
    if (root === undefined || (copy !== undefined && !roots.has(copy.address))) return event
    return { ...event, ...(copy && { retried: {} }), erased: auditKeyOf(root) }
  })
  const context: GroupState = { ...state, pending, erasures: (state.erasures ?? 0) + 1 }
  // The error of a `REDELIVER` names the actor, so its message is replaced. The unchanged commands are copied too,
  // since the journal would reuse the old bytes of a list whose first and last item are the same objects as before.
  const recent = record.recent.map((command): RecentCommand => {
    const isErased = command.error !== undefined && roots.has(publisherIn(command.error.message) ?? '')
    return isErased ? { ...command, error: { name: command.error!.name, message: ERASED } } : { ...command }
  })
  return { ...record, recent, state: logic.encode({ ...(stored as object), context }) }
}
