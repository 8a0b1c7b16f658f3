/** The payload of a command is the user's value in it: an input, an event or a result. */
import { encodedLength } from '../codec/codec.ts'
import type { Command } from './command.ts'

/** The SQL view `history` omits larger payloads, since it would hold a second, uncompressed copy of them. */
export const SHOWN_PAYLOAD_BYTES_MAX = 4 * 1024

/** The encoded size of the payload; 0 for a command without one. */
export function payloadBytesOf(command: Command): number {
  switch (command.kind) {
    case 'start':
      return encodedLength(command.input)
    case 'message':
      return encodedLength(command.event)
    case 'result':
      return command.outcome.status === 'done' ? encodedLength(command.outcome.output) : 0
    case 'operator':
      return command.order.type === 'spawn' ? encodedLength(command.order.input) : 0
    case 'timer':
      return 0
  }
}
