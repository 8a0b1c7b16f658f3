/** Represents commands as events, for histories and lists of dead letters. */

import type { ActorEvent, Command } from '../model/command.ts'
import { requestOf } from '../model/revision.ts'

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
    case 'operator': {
      const { order: operation } = command
      // The retry of a failed actor is stored as a reset with `end`.
      if (operation.type === 'reset' && operation.end !== undefined)
        return { type: '$retry', toSeq: operation.toSeq, reason: operation.reason }
      // `requestOf` leaves out the state that a reset, a fork or an upgrade carries.
      return { ...requestOf(operation), type: `$${operation.type}` }
    }
  }
}
