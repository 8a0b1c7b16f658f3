/** Names the sender of a command, which is the column of the table in fate.ts. */

import { type Command, isOfOtherTree, isPatientBatchEvent } from '#actors/model/command.ts'
import type { Delivery } from '#actors/ports/inbox.ts'
import { type ActorInstance, isDelayedEvent } from '../step/actor-instance.ts'
import { commandOrigin } from '../step/command-origin.ts'

export type WaitingSender =
  /** A client that waits only until its event or operation is stored. */
  | 'send'
  /** A client that waits for the outcome of its event or call. */
  | 'ask'
  /** A batch, or a worker with a result. Both wait for the reply, but would not send the command again. */
  | 'batch'
  /** A client that was waiting when the process crashed. It gets no reply, but it may send the command again. */
  | 'crashed'
  /** An actor that waits for the value of a selector. */
  | 'asks'
  /** An actor that waits for the reply of a workflow. */
  | 'calls'
  /** An operator who retries a dead letter. */
  | 'retried'

export type SilentSender =
  /** A source, the outbox or a plain publish. A client's command counts as such once its actor has held it. */
  | 'stream'
  /** A client that has sent the event with `delayMs`. */
  | 'delayed'
  /** An actor of another tree, by `sendTo`. */
  | 'sendTo'
  /** An actor, by `sends`. */
  | 'sends'
  /** The receiver's parent or another relative, a built-in actor, or the starter that cancels the receiver. */
  | 'parent'
  /** A descendant of the receiver. */
  | 'child'
  /** The receiver, as by a timer of its own. */
  | 'itself'
  /**
   * Any sender but the last two, once the machine has deferred the event, and an operator whose retried letter the
   * actor has held. These were told that the event is kept.
   */
  | 'deferred'

export type Sender = WaitingSender | SilentSender

/** How a command has reached its step. */
export interface EventArrival {
  readonly delivery?: Delivery
  /** When the command was first stored, if it may have waited since. */
  readonly sentAt?: number
  /** Whether its actor has held or deferred it. */
  readonly wasHeld: boolean
  /** Set if an operator is retrying its dead letter. */
  readonly isRetry?: true
  /** Its `onlyIf`, which the command keeps while a quarantine or a suspension holds it. */
  readonly condition?: Command['onlyIf']
}

export function senderOf(
  command: Command,
  { delivery, isRetry, condition }: EventArrival,
  actor: ActorInstance | undefined,
): Sender {
  if (isRetry) return 'retried'
  const origin = commandOrigin(command, delivery)
  if (origin === 'clientBeforeCrash') return 'crashed'
  // A former owner tells nobody of a refusal. So an event that it passes on for a plain promise counts as sent by the
  // promise's actor, as it does without a takeover.
  if (origin === 'client' || (origin === 'formerOwner' && command.kind !== 'message')) {
    const isOfBatch = condition !== undefined && isPatientBatchEvent({ ...command, onlyIf: condition })
    if (isOfBatch || command.kind === 'result') return 'batch'
    return command.kind !== 'message' || delivery?.holdIfFailed === true ? 'send' : 'ask'
  }
  if (command.kind === 'timer') {
    const timer = actor?.record.timers.find(({ number }) => number === command.timer)
    return timer !== undefined && isDelayedEvent(timer) ? 'delayed' : 'itself'
  }
  const { sender, target } = command
  const isFromWithin = sender !== undefined && `${sender}/`.startsWith(`${target}/`)
  if (command.redriven !== undefined) return 'deferred'
  if (command.deferredSeq !== undefined && !isFromWithin) return 'deferred'
  if (command.kind === 'message' && command.ask !== undefined) return command.isCall ? 'calls' : 'asks'
  if (command.kind === 'message' && mustArrive(command)) return command.mustArrive ? 'sends' : 'sendTo'
  if (sender === undefined) return 'stream'
  if (sender === target) return 'itself'
  return isFromWithin ? 'child' : 'parent'
}

/** Whether the command is a one-way message from an independent actor, as from `sends` or `sendTo`. */
export function mustArrive(command: Command): boolean {
  if (command.kind !== 'message' || command.ask !== undefined) return false
  return command.mustArrive ?? isOfOtherTree(command)
}
