/**
 * Decides which commands wait in an actor's queue (overflow.ts). Nothing here changes a queue or a commit.
 *
 * A command is queued only if all three hold. Otherwise it takes its step, which applies or refuses it as usual.
 * 1. `mayQueue`: its sender lets it wait, as a stream, an outbox, a batch or an independent actor does.
 * 2. `mustWaitForRoom`: its actor cannot take it now, but may later. Or older events are queued, and it must not pass.
 * 3. Not `isAnsweredAtOnce`: its step would not reply by itself.
 */

import { knownLength } from '#actors/codec/codec.ts'
import {
  type Command,
  isOfOtherTree,
  isPatientBatchEvent,
  type MessageCommand,
} from '#actors/model/command.ts'
import type { Delivery } from '#actors/ports/inbox.ts'
import { listsEvent } from '#machines/index.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import { type ActorInstance, isRunning } from '../step/actor-instance.ts'
import { commandOrigin } from '../step/command-origin.ts'
import { busyFor, Readiness } from '../step/held/busy-machine.ts'
import { cannotWaitForRelease } from '../step/held/held-commands.ts'
import { cannotWaitForFix } from '../step/held/suspension.ts'
import { repetition } from '../step/recent-commands.ts'
import type { EventQueue } from './event-queue.ts'
import { hasRoom, mayMakeRoom } from './room.ts'

/** Whether the command's sender allows it to wait in a queue. A client that waits for the outcome does not. */
export function mayQueue(
  command: Command,
  delivery: Delivery | undefined,
  open: OpenCommit,
): command is MessageCommand {
  // A delayed event becomes a timer of its actor.
  if (command.kind !== 'message' || command.delayMs !== undefined) return false
  // A condition comes from a batch, which may wait, or from a client's `ifActive`, which may not.
  if (command.onlyIf !== undefined) return isPatientBatchEvent(command)
  // A message, ask or call may wait if it comes from an actor of another tree, or if `sends` has sent it, which sets
  // `mustArrive`.
  if (command.mustArrive ?? isOfOtherTree(command)) return true
  if (command.ask !== undefined) return false

  const origin = commandOrigin(command, delivery)
  // The message of an actor in another shard has come through a stream. If its target has held it since, the message
  // has lost its delivery, but may still wait like any event of a stream.
  if (origin === 'actor') return open.options.isHere?.(command.sender!) === false
  // The event of a client from before a crash is not queued, since that client wants the outcome when it asks again.
  return origin === 'stream' || origin === 'stored'
}

/**
 * Whether the actor has no room for the event now, but may have later.
 * @param queue the actor's queue, if it has one
 */
export function mustWaitForRoom(
  command: MessageCommand,
  delivery: Delivery | undefined,
  queue: EventQueue | undefined,
  open: OpenCommit,
): boolean {
  const actor = open.tryActor(command.target)
  if (actor?.record.status !== 'active' || actor.record.child !== undefined) return false

  // A workflow stores events in its mailbox, and a quarantined or suspended actor in its record. A running machine
  // stores only those that it defers, and a running store stores none.
  const { logic, defer } = actor.binding
  const storesAllEvents = !isRunning(actor) || logic.mailbox !== undefined
  if (!storesAllEvents && (defer ?? actor.record.earlyEvents) === undefined) return false
  if (hasRoom(actor, 1, delivery?.bytes ?? knownLength(command), open.options.limits)) return false
  if (!storesAllEvents) return mayBeDeferred(command, actor, open.now)
  // No queue is begun for an actor that would never drain it.
  return queue !== undefined || mayMakeRoom(actor.record)
}

/** Whether a busy machine could defer the event. If a guard lets it pass after all, it leaves the queue at once. */
function mayBeDeferred({ event, ask }: MessageCommand, actor: ActorInstance, now: number): boolean {
  if (ask !== undefined) return false
  if (listsEvent(actor.binding.defer, event.type)) return busyFor(event.type, actor) !== undefined
  return new Readiness(actor, now).wouldDefer(event.type)
}

/** Whether the command's step would reply without needing room, so that a wait would only delay the reply. */
export function isAnsweredAtOnce(
  command: MessageCommand,
  actor: ActorInstance | undefined,
  open: OpenCommit,
): boolean {
  // An actor that is missing or cannot be loaded lets no ask or call wait.
  if (actor === undefined) return command.ask !== undefined
  const { status } = actor.record
  if (status === 'done' || status === 'stopped') return true
  if (command.ask !== undefined && !letsAskWait(actor, command)) return true
  // A duplicate gets the outcome of the original.
  return repetition(actor, command, open.olderId) !== undefined
}

/** A failed actor lets no ask or call wait, and a quarantined or suspended one only those that it would hold. */
function letsAskWait(actor: ActorInstance, command: MessageCommand): boolean {
  const { quarantine } = actor.record
  if (quarantine === undefined) return isRunning(actor)
  if (quarantine.suspension !== undefined) return !cannotWaitForFix(command, actor)
  return !cannotWaitForRelease(command)
}

/** Whether the actor would take an event of that type now: a `receive` awaits it, or a machine does not defer it. */
export function awaitsType(actor: ActorInstance | undefined, type: string, now: number): boolean {
  if (!isRunning(actor)) return false
  if ((actor.binding.defer ?? actor.record.earlyEvents) !== undefined)
    return !new Readiness(actor, now).wouldDefer(type)
  return actor.binding.logic.mailbox?.(actor.state).awaitedTypes.includes(type) ?? false
}
