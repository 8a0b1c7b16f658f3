/**
 * Sends results of attempts to a shard that has moved to another owner since they began; also the message that no result will
 * come. They are written to the log as commands from the shard to itself, so the new owner reads them in its second inbox.
 * Sending one twice does no harm: the token tells whether it still counts.
 */
import { headers } from '@nats-io/transport-node'
import { encode, toErrorValue } from '../../actors/codec.js'
import type { Command, ResultCommand } from '../../actors/command.js'
import { TooLargeError, UnavailableError } from '../../actors/errors.js'
import type { Limits } from '../../actors/limits.js'
import { HEADER } from './log-message.js'
import type { LogDeps } from './stream-reads.js'

/** Durable when it resolves. @throws UnavailableError */
export async function sendLate(
  { connection, layout, limits }: LogDeps & { readonly limits: Limits },
  shard: number,
  command: Command,
): Promise<void> {
  const bytesMax = connection.maxPayload - limits.clusterHeadroomBytes
  const head = headers()
  head.set(HEADER.commit, command.commandId)
  try {
    await connection.js.publish(
      layout.names.sent(layout.incarnation, shard, shard),
      bodyOf(command, bytesMax),
      { headers: head, timeout: limits.clusterAckMs },
    )
  } catch (error) {
    throw new UnavailableError(
      `shard ${shard}: the result of an attempt was not stored: ${toErrorValue(error).message}`,
      command.target,
    )
  }
}

/** A result that is too large for a message becomes a failure of its attempt, like one too large for a record. */
function bodyOf(command: Command, bytesMax: number): Uint8Array {
  const body = encode([command])
  if (body.length <= bytesMax || command.kind !== 'result') return body
  const error = toErrorValue(new TooLargeError(command.target, 'a result', body.length, bytesMax))
  return encode([{ ...command, outcome: { status: 'error', error, retry: false } } satisfies ResultCommand])
}
