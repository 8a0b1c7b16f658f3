/**
 * Says where a command comes from, and who waits for its reply. No single field stores that. It follows from the
 * command's delivery, which only the receiving process has, and from the fields `sender`, `unheard` and `attempts`.
 */

import type { Command } from '#actors/model/command.ts'
import type { Delivery } from '#actors/ports/inbox.ts'

/**
 * A command that arrives through the inbox has a delivery:
 * - `client`: a client has sent the command, and waits for the reply.
 * - `formerOwner`: after a takeover, the old process passes on the result or report of an attempt that it still runs.
 *   That process waits for the reply, but only to know that it need not send the command again.
 * - `stream`: nobody waits. The command comes from a stream, a source or an outbox, or was a letter until now.
 *
 * Any other command has none:
 * - `actor`: an actor has sent the command, or the engine has made it for an actor, as for a timer or an attempt.
 * - `clientBeforeCrash`: the poison detector stored the command while a client was waiting, and the process then ended.
 * - `stored`: nobody waits. The command has come from outside and its actor has held it since, or the poison detector
 *   has stored it with `unheard`.
 */
export type CommandOrigin = 'client' | 'formerOwner' | 'stream' | 'actor' | 'clientBeforeCrash' | 'stored'

export function commandOrigin(command: Command, delivery: Delivery | undefined): CommandOrigin {
  if (delivery?.wantsNoReply === true) return 'stream'
  if (delivery !== undefined) return command.sender === undefined ? 'client' : 'formerOwner'
  if (command.unheard === true) return 'stored'
  if (command.sender !== undefined) return 'actor'
  return command.attempts === undefined ? 'stored' : 'clientBeforeCrash'
}

/** Whether a sender waits for this process to reply. */
export function isReplyAwaited(command: Command, delivery: Delivery | undefined): boolean {
  const origin = commandOrigin(command, delivery)
  return origin === 'client' || origin === 'formerOwner'
}

/**
 * Whether a client learns that the command was refused, so that the command must not also become a dead letter.
 *
 * This differs from `isReplyAwaited` in two cases. A client from before a crash gets no reply, but it knows that the
 * outcome is unknown, and may send the command again. A former owner gets the refusal, but tells nobody of it.
 */
export function clientLearnsOfRefusal(command: Command, delivery: Delivery | undefined): boolean {
  const origin = commandOrigin(command, delivery)
  return origin === 'client' || origin === 'clientBeforeCrash'
}
