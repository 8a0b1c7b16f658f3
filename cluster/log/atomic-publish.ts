/**
 * Publishes messages to the log as one **atomic publish**, which NATS calls an atomic batch: either all of them are
 * written, or none. A single message is published in the ordinary way.
 *
 * All messages are published without waiting in between; the server replies once, to the last.
 */

import { nuid } from '@nats-io/transport-node'
import type { Limits } from '#actors/limits/limits.ts'
import type { ClusterConnection } from '../connection/connection.ts'
import { HEADER_RESERVE_BYTES } from '../connection/connection-settings.ts'
import { messageOf } from '../connection/message-of.ts'
import type { ExpectedReply } from '../requests/pending-request.ts'
import type { Requests } from '../requests/requests.ts'
import { isFull, readStoreReply, type StoreReply } from '../streams/check-streams.ts'
import { EncodedHeaders } from '../wire/header.ts'
import { HEADER, type LogMessage } from './log-message.ts'

/** A message, and the condition under which it may be written. */
export interface ExpectingMessage {
  readonly message: LogMessage
  /** Sequence of the last message on its subject, 0 for none; undefined: no condition. */
  readonly follows: number | undefined
}

export type PublishOutcome =
  /** Written next to each other; `first` is the sequence of the first. */
  | { readonly kind: 'stored'; readonly first: number }
  /** The condition of one of them did not hold; none was written. */
  | { readonly kind: 'refused' }
  /** It is not known whether they were written. */
  | { readonly kind: 'unknown'; readonly why: string }
  /** The servers have no space for them; none was written. */
  | { readonly kind: 'full'; readonly why: string }
  /** The stream has too many open atomic publishes, or has dropped this one; none was written. */
  | { readonly kind: 'busy'; readonly why: string }
  /** None was written, and trying again cannot help. */
  | { readonly kind: 'impossible'; readonly why: string }

/** Error codes for a condition that does not hold. */
const REFUSED_CODES: readonly number[] = [10071, 10164]
/** Error codes for what the server never accepts: too large, atomic publishes not allowed, unknown header, sealed stream. */
const IMPOSSIBLE_CODES: readonly number[] = [10054, 10097, 10109, 10174, 10177, 10199]

/**
 * Error codes for a stream that has too many open atomic publishes. Only the first message of a publish would be told
 * so, and it asks for no reply. The last message is then told that its atomic publish is incomplete.
 */
const BUSY_CODES: readonly number[] = [10176, 10210]

export interface PublishDeps {
  readonly connection: ClusterConnection
  readonly requests: Pick<Requests, 'expect'>
  readonly limits: Pick<Limits, 'clusterAckMs'>
}

export async function publishAtomically(
  { connection, requests, limits }: PublishDeps,
  messages: readonly ExpectingMessage[],
): Promise<PublishOutcome> {
  if (!connection.isConnected) return { kind: 'unknown', why: 'there is no connection' }
  if (messages.some(({ message }) => message.body.length > connection.maxPayload - HEADER_RESERVE_BYTES))
    return { kind: 'impossible', why: `max_payload was lowered to ${connection.maxPayload} bytes meanwhile` }
  const id = messages.length === 1 ? undefined : nuid.next()
  let ack: ExpectedReply | undefined
  try {
    ack = requests.expect('the log', limits.clusterAckMs)
    for (const [index, { message, follows }] of messages.entries()) {
      const isLast = index === messages.length - 1
      const fields = id === undefined ? [] : atomicFields(id, index + 1, isLast)
      if (follows !== undefined) fields.push([HEADER.expected, `${follows}`])
      const headers = new EncodedHeaders([...fields, ...message.headers])
      connection.nc.publish(message.subject, message.body, { headers, reply: isLast ? ack.subject : '' })
    }
    return outcomeOf(readStoreReply(await ack.reply), messages.length)
  } catch (error) {
    ack?.cancel()
    return { kind: 'unknown', why: messageOf(error) }
  }
}

function atomicFields(id: string, sequence: number, isLast: boolean): [string, string][] {
  const fields: [string, string][] = [
    ['Nats-Batch-Id', id],
    ['Nats-Batch-Sequence', `${sequence}`],
  ]
  if (isLast) fields.push(['Nats-Batch-Commit', '1'])
  return fields
}

function outcomeOf(reply: StoreReply, count: number): PublishOutcome {
  const { error, seq } = reply
  if (error !== undefined) {
    const why = `${error.description} (${error.err_code})`
    if (REFUSED_CODES.includes(error.err_code)) return { kind: 'refused' }
    // NATS allows a stream only 50 open atomic publishes at a time. So in a cluster of more than 50 members, commits
    // may have to wait for their turn. The metric `perdure_cluster_appends_total` counts those commits as `busy`.
    if (BUSY_CODES.includes(error.err_code)) return { kind: 'busy', why }
    if (isFull(error)) return { kind: 'full', why }
    return { kind: IMPOSSIBLE_CODES.includes(error.err_code) ? 'impossible' : 'unknown', why }
  }
  if (!seq || (reply.count ?? 1) !== count)
    return { kind: 'unknown', why: `unexpected reply ${JSON.stringify(reply)}` }
  // The reply has the sequence of the last message.
  return { kind: 'stored', first: seq - count + 1 }
}
