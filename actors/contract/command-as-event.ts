/** Represents commands as events, for histories and lists of dead letters. */

import type { ActorEvent, Command } from '../model/command.js'
import { requestOf } from '../model/revision.js'

/** Commands that are not events of the actor get a type that begins with `$`. */
export function commandAsEvent(command: Command): ActorEvent {
  switch (command.kind) {
    case 'message':
      return command.event
    case 'start':
      return { type: '$start', input: command.input }
    case 'result':
      return { type: '$result', id: command.token.id, attempt: command.token.attempt, ...command.outcome }
    case 'timer':
      return { type: '$timer', timer: command.timer }
    case 'operator':
      // `order` is the operation. `requestOf` leaves out the state that a reset, a fork or an upgrade carries.
      return { ...requestOf(command.order), type: `$${command.order.type}` }
  }
}
