/**
 * Positions in the stream an inbox reads from, and the check that a stream still holds the message at a position. A consumer
 * that starts at a missing message reports no error: beyond the end it waits, and after a purge it silently begins later.
 *
 * Invariant: the stream's leader is asked, since a replica may lag.
 */

import { hash } from 'node:crypto'
import { LogMismatchError } from '#actors/errors/errors.ts'
import type { InboxPosition } from '#actors/model/commit.ts'
import type { ClusterConnection } from '../connection/connection.ts'
import { messageOf } from '../connection/message-of.ts'
import { findMessage } from '../streams/find-message.ts'
import type { ClusterLayout } from '../streams/stream-plans.ts'
import { HEADER, type RawHeaders } from '../wire/header.ts'

interface Hashed {
  readonly subject: string
  readonly body: Uint8Array
  readonly messageId: string
}

/** Identifies a message by its content. */
export function hashOf({ subject, body, messageId }: Hashed): string {
  const head = Buffer.from(`${subject}\n${messageId}\n`)
  return hash('sha256', Buffer.concat([head, body])).slice(0, 32)
}

/** Position of a message that was read. The hash is computed on demand: only one in each commit is needed. */
export class ReadPosition implements InboxPosition {
  readonly inbox: InboxPosition['inbox']
  readonly sequence: number
  /** Released once it is hashed. */
  #message: (Omit<Hashed, 'messageId'> & { readonly headers: RawHeaders | undefined }) | undefined
  #hash = ''

  constructor(
    inbox: InboxPosition['inbox'],
    message: Omit<Hashed, 'messageId'> & {
      readonly sequence: number
      readonly headers: RawHeaders | undefined
    },
  ) {
    this.inbox = inbox
    this.sequence = message.sequence
    this.#message = message
  }

  get hash(): string {
    if (this.#message !== undefined) {
      const { subject, body, headers } = this.#message
      this.#hash = hashOf({ subject, body, messageId: messageIdOf(headers) })
      this.#message = undefined
    }
    return this.#hash
  }

  /** Position within this message, after `index` of its commands. */
  upTo(index: number): InboxPosition {
    return new PositionWithin(this, index)
  }

  /**
   * Returns the position as plain data, with its hash computed now. That is for a message whose bytes are handed to
   * other code.
   * @param index how many of the message's commands have been read, unless that is all of them
   */
  fixed(index?: number): InboxPosition {
    const { inbox, sequence, hash } = this
    return index === undefined ? { inbox, sequence, hash } : { inbox, sequence, hash, index }
  }
}

/** A position within a message; its hash is that of the message. */
class PositionWithin implements InboxPosition {
  readonly index: number
  readonly #position: ReadPosition

  constructor(position: ReadPosition, index: number) {
    this.#position = position
    this.index = index
  }

  get inbox(): InboxPosition['inbox'] {
    return this.#position.inbox
  }

  get sequence(): number {
    return this.#position.sequence
  }

  get hash(): string {
    return this.#position.hash
  }
}

function messageIdOf(headers: RawHeaders | undefined): string {
  for (const [name, [value = '']] of headers ?? []) if (name === HEADER.messageId) return value
  return ''
}

/**
 * Gets a message's headers, or the reason why they cannot be parsed. The NATS client parses them at the first access,
 * and any client may have written them.
 */
export function readHeaders(read: () => RawHeaders | undefined): {
  readonly headers: RawHeaders | undefined
  readonly headersError?: string
} {
  try {
    return { headers: read() }
  } catch (error) {
    return { headers: undefined, headersError: messageOf(error) }
  }
}

/**
 * Returns the sequence at which reading continues after a position. A position with an `index` lies within a message of
 * several commands, so that message is read again.
 */
export function firstAfter({ sequence, index }: InboxPosition): number {
  return index === undefined ? sequence + 1 : sequence
}

/** @throws LogMismatchError with what the stream holds instead. */
export async function assertPosition(
  { jsm }: ClusterConnection,
  stream: string,
  shard: number,
  { sequence, hash: expected, index }: InboxPosition,
): Promise<void> {
  const where = { stream, shard }
  const found = await findMessage(jsm.streams, stream, { seq: sequence })
  if (found !== null) {
    const hash = hashOf({
      subject: found.subject,
      body: found.data,
      messageId: messageIdOf(readHeaders(() => found.header).headers),
    })
    if (hash === expected) return
    throw new LogMismatchError(
      'another stream',
      where,
      `message ${sequence} with hash ${expected}`,
      `'${found.subject}' with hash ${hash}`,
    )
  }
  const { first_seq: first, last_seq: last } = (await jsm.streams.info(stream)).state
  if (last < sequence)
    throw new LogMismatchError(
      'gone backwards',
      where,
      `message ${sequence}`,
      `a stream that ends at ${last}`,
    )
  // The stream begins right after the message, and all commands of the message were read. So nothing unread was purged.
  if (first === sequence + 1 && index === undefined) return
  const there =
    first > sequence ? `a stream that starts at ${first}` : `a gap in a stream that starts at ${first}`
  throw new LogMismatchError('purged', where, `message ${sequence}, the last one read`, there)
}

/**
 * Read positions of a shard after the log was recreated. What shards had sent each other is gone with the previous log. The
 * position in the command stream stays if it still holds, else that stream is read from its beginning.
 */
export async function positionsAfterNewLog(
  taken: readonly InboxPosition[],
  deps: PositionDeps,
): Promise<readonly InboxPosition[]> {
  // A position with the sequence 0 means that nothing was read, so the inbox starts at the beginning of its stream.
  return [{ inbox: 'sends', sequence: 0, hash: '' }, ...(await commandsFromStart(taken, deps))]
}

/**
 * Checks a shard's position in the command stream. Returns the stream's beginning as the new position if the stream no
 * longer holds the old one, and otherwise an empty list.
 */
export async function commandsFromStart(
  taken: readonly InboxPosition[],
  { connection, layout, shard }: PositionDeps,
): Promise<readonly InboxPosition[]> {
  const commands = taken.find(position => position.inbox === 'commands')
  if (commands === undefined || commands.sequence === 0) return []
  try {
    await assertPosition(connection, layout.names.commandsStream, shard, commands)
    return []
  } catch (error) {
    if (!(error instanceof LogMismatchError)) throw error
    return [{ inbox: 'commands', sequence: 0, hash: '' }]
  }
}

interface PositionDeps {
  readonly connection: ClusterConnection
  readonly layout: Pick<ClusterLayout, 'names'>
  readonly shard: number
}
