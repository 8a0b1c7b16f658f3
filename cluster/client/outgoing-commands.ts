/**
 * Sends commands to their stream. Commands to actors of one type in one shard that are given in one turn of the event loop
 * are sent as one message, in order; a single one is sent as an ordinary message.
 *
 * Invariant: whatever is sent again is the identical message, so the stream stores it once.
 */

import type { Limits } from '../../actors/limits/limits.js'
import { rootOf } from '../../actors/model/address.js'
import type { Clock } from '../../actors/ports/clock.js'
import type { ClusterConnection } from '../connection/connection.js'
import type { Requests } from '../requests/requests.js'
import type { ClusterLayout } from '../streams/stream-plans.js'
import {
  commandGroupAddress,
  type EncodedCommand,
  type GroupedCommand,
  groupedCommand,
  itemBytes,
  packCommands,
  singleMessage,
  type WireMessage,
} from '../wire/command-message.js'
import { EncodedHeaders, HEADER } from '../wire/header.js'

/** Bytes of the commands for one shard that are sent as one message. */
const COMMAND_BATCH_BYTES_MAX = 64 * 1024

export interface OutgoingCommandsDeps {
  readonly connection: ClusterConnection
  readonly layout: ClusterLayout
  /** Unique among all clients. */
  readonly id: string
  readonly requests: Requests
  readonly clock: Clock
  readonly limits: Limits
}

/** Why a command is not in the stream, or may not be: what the stream replied, or what was thrown while asking it. */
export type StoreFailure = { readonly refusal: StoreError } | { readonly thrown: unknown }

/** Receives the outcome of the first publish. */
export interface StoreListener {
  /** @param sequence in the stream. */
  stored(sequence: number): void
  failed(why: StoreFailure): void
}

/** The message that holds a command, alone or with others. */
export interface Outgoing {
  /**
   * The stream's reply. Sends the message again if there was none before.
   * @throws UnavailableError when there is no reply in time; what publishing throws.
   */
  stored(): Promise<StoreReply>
}

/** Types of actors for which lists are kept from turn to turn. Clients may name any type, so they are bounded. */
const TYPES_MAX = 1_000

type Send = (message: WireMessage) => Promise<StoreReply>

class OutgoingBatch implements Outgoing {
  readonly first: EncodedCommand
  readonly items: GroupedCommand[] = []
  readonly listeners: StoreListener[] = []
  bytes = 0
  /** Kept as it was sent, so that each repetition is identical. */
  #message: WireMessage | undefined
  readonly #send: Send
  /** Reply to the sending that is in progress or has succeeded. */
  #stored: Promise<StoreReply> | undefined

  constructor(first: EncodedCommand, send: Send) {
    this.first = first
    this.#send = send
  }

  /** Sends the message at the end of the turn. */
  flushAfter(turn: Promise<void>, message: () => WireMessage): void {
    const sent = this.#sending(
      turn.then(() => {
        this.#message = message()
        return this.#send(this.#message)
      }),
    )
    sent.then(
      ({ seq = 0, error }) => {
        for (const listener of this.listeners.splice(0))
          if (error === undefined) listener.stored(seq)
          else listener.failed({ refusal: error })
      },
      (thrown: unknown) => {
        for (const listener of this.listeners.splice(0)) listener.failed({ thrown })
      },
    )
  }

  stored(): Promise<StoreReply> {
    return this.#stored ?? this.#sending(this.#send(this.#message!))
  }

  #sending(sent: Promise<StoreReply>): Promise<StoreReply> {
    this.#stored = sent
    const reset = () => {
      this.#stored = undefined
    }
    sent.then(({ error }) => error && reset(), reset)
    return sent
  }
}

export class OutgoingCommands {
  readonly #deps: OutgoingCommandsDeps
  /**
   * Messages that may take more commands in this turn, by type and shard. The map is not cleared after each turn: the tables
   * that a map discards would keep later ones, and the promises in them, alive until the next full collection.
   */
  readonly #open = new Map<string, (OutgoingBatch | undefined)[]>()
  #batches = 0
  #turnEnd: Promise<void> | undefined
  /** When the oldest message was sent that no server has stored yet. */
  #sentAt: number | undefined

  constructor(deps: OutgoingCommandsDeps) {
    this.#deps = deps
  }

  /** Since when no server has stored anything, by the monotonic clock. */
  get notStoredSince(): number {
    return this.#sentAt ?? this.#deps.clock.elapsed()
  }

  /** The command is sent at the end of this turn. */
  add(shard: number, encoded: EncodedCommand, listener: StoreListener): Outgoing {
    const { clusterParcelCommandsMax } = this.#deps.limits
    const { target } = encoded.command
    const type = target.slice(0, target.indexOf('/'))
    const item = groupedCommand(rootOf(target), encoded)
    const bytes = itemBytes(item)
    let batch = this.#open.get(type)?.[shard]
    if (
      batch === undefined ||
      batch.items.length >= clusterParcelCommandsMax ||
      batch.bytes + bytes > COMMAND_BATCH_BYTES_MAX
    )
      batch = this.#openBatch(type, shard, encoded)
    batch.items.push(item)
    batch.listeners.push(listener)
    batch.bytes += bytes
    return batch
  }

  #openBatch(type: string, shard: number, first: EncodedCommand): OutgoingBatch {
    const batch = new OutgoingBatch(first, this.#send)
    const ofType = this.#open.get(type) ?? []
    ofType[shard] = batch
    this.#open.set(type, ofType)
    batch.flushAfter(this.#endOfTurn(), () => this.#messageOf(type, shard, batch))
    return batch
  }

  /** Resolves in the order in which callers began to wait. */
  #endOfTurn(): Promise<void> {
    this.#turnEnd ??= new Promise(resolve => {
      this.#deps.clock.soon(() => {
        this.#turnEnd = undefined
        if (this.#open.size > TYPES_MAX) this.#open.clear()
        for (const ofType of this.#open.values()) ofType.fill(undefined)
        resolve()
      })
    })
    return this.#turnEnd
  }

  #messageOf(type: string, shard: number, { first, items }: OutgoingBatch): WireMessage {
    const { layout, id } = this.#deps
    if (items.length === 1) return singleMessage(first, layout.names)
    const address = commandGroupAddress(type, shard, layout.shards)
    return {
      subject: layout.names.command(address),
      headers: [[HEADER.messageId, `${address}/${id}.${++this.#batches}`]],
      body: packCommands(items),
    }
  }

  readonly #send: Send = async ({ subject, headers, body }) => {
    const { connection, requests, clock, limits } = this.#deps
    const ack = requests.expect('the command stream', limits.clusterAckMs, subject)
    this.#sentAt ??= clock.elapsed()
    try {
      connection.nc.publish(subject, body, { headers: new EncodedHeaders(headers), reply: ack.subject })
      const reply = storeReply(await ack.reply)
      if (reply.error === undefined) this.#sentAt = undefined
      return reply
    } catch (error) {
      ack.cancel()
      throw error
    }
  }
}

/** A stream's reply to a message that was published to it. */
export interface StoreReply {
  readonly seq?: number
  readonly error?: StoreError
}

export interface StoreError {
  readonly err_code: number
  readonly description: string
}

/** @throws Error when the bytes are not a valid reply. */
function storeReply(body: Uint8Array): StoreReply {
  return JSON.parse(Buffer.from(body.buffer, body.byteOffset, body.length).toString('utf8'))
}
