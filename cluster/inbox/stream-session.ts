/**
 * Reads messages of one stream on some subjects, in order, through one consumer. The session ends, once, when a message may
 * have been missed: the consumer or a delivery is lost, or the server is silent. The caller then opens another.
 *
 * Invariants: the message at the starting position is found unchanged before anything is delivered; only what was requested
 * is delivered, and requests are bounded in messages and bytes.
 */
import { AckPolicy, type ConsumerInfo, DeliverPolicy } from '@nats-io/jetstream'
import { createInbox, type Msg, nanos, type Subscription } from '@nats-io/transport-node'
import type { Limits } from '../../actors/limits/limits.js'
import type { InboxPosition } from '../../actors/model/commit.js'
import type { Clock } from '../../actors/ports/clock.js'
import { type ClusterConnection, domainOf } from '../connection/connection.js'
import { assertPosition, firstAfter } from './read-position.js'

export interface SessionDeps {
  readonly connection: ClusterConnection
  readonly clock: Clock
  readonly limits: Limits
  readonly stream: string
  readonly shard: number
  readonly filter: string
  /** `waiting`: how many more messages the stream has for the shard. */
  readonly onMessage: (message: Msg, sequence: number, waiting: number) => void
  /** The last request is complete or has expired: another may be made. */
  readonly onIdle: () => void
  readonly onLost: (why: string) => void
}

/** The server's limits on one request; 0 or absent: none. */
type RequestBounds = Pick<ConsumerInfo['config'], 'max_batch' | 'max_bytes' | 'max_expires'>

const HEARTBEAT = 100
const TIMED_OUT = 408
const ENDED = 409
/** Descriptions of status 409 that end only the request; any other ends the consumer. */
const ONLY_THE_REQUEST = /^(Batch Completed|Message Size Exceeds MaxBytes)/i
/** Heartbeats that may be missed before the session is given up. */
const MISSED_MAX = 3
/** How long a request stays open, in heartbeats. The consumer must outlast several requests. */
const REQUEST_HEARTBEATS = 30
const CONSUMER_HEARTBEATS = 4 * REQUEST_HEARTBEATS

export class StreamSession {
  readonly #deps: SessionDeps
  readonly #consumer: string
  readonly #bounds: RequestBounds
  readonly #subscription: Subscription
  readonly #inbox: string
  #delivered = 0
  /** Number of the last request. Each is answered on a subject of its own. */
  #requests = 0
  /** Messages of the current request that are still to come; 0: there is no request. */
  #due = 0
  #isOver = false
  /** Whether anything came from the server since the last check. */
  #hasReceived = true
  #missed = 0
  #cancelWatch: () => void

  /**
   * @throws LogMismatchError when the stream does not hold that position; other errors as the servers report them.
   */
  static async open(deps: SessionDeps, after: InboxPosition | undefined): Promise<StreamSession> {
    const { connection, limits, stream, filter } = deps
    const heartbeatMs = limits.clusterInboxHeartbeatMs
    const { name, config } = await connection.jsm.consumers.add(stream, {
      ack_policy: AckPolicy.None,
      mem_storage: true,
      num_replicas: 1,
      inactive_threshold: nanos(CONSUMER_HEARTBEATS * heartbeatMs),
      filter_subject: filter,
      ...(after === undefined
        ? { deliver_policy: DeliverPolicy.All }
        : { deliver_policy: DeliverPolicy.StartSequence, opt_start_seq: firstAfter(after) }),
    })
    const session = new StreamSession(deps, name, config)
    try {
      // Checked after the consumer exists: the consumer ends with its stream, so it reads the stream that was checked.
      if (after !== undefined) await assertPosition(connection, stream, deps.shard, after)
      return session
    } catch (error) {
      session.close()
      throw error
    }
  }

  private constructor(deps: SessionDeps, consumer: string, bounds: RequestBounds) {
    this.#deps = deps
    this.#bounds = bounds
    this.#consumer = consumer
    this.#inbox = createInbox()
    this.#subscription = deps.connection.nc.subscribe(`${this.#inbox}.*`, {
      callback: (error, message) => {
        if (error !== null) this.#lose(error.message)
        else this.#take(message)
      },
    })
    this.#cancelWatch = this.#watch()
  }

  get isAsking(): boolean {
    return this.#due > 0
  }

  get isOver(): boolean {
    return this.#isOver
  }

  /** Requests the next messages, within the server's limits. Only one request at a time. */
  ask(wanted: number, bytes: number): void {
    const { connection, limits, stream } = this.#deps
    const heartbeatMs = limits.clusterInboxHeartbeatMs
    const { max_batch: batchMax, max_bytes: bytesMax, max_expires: expiresMax } = this.#bounds
    const messages = Math.min(wanted, batchMax || wanted)
    const expires = nanos(REQUEST_HEARTBEATS * heartbeatMs)
    const request = {
      batch: messages,
      max_bytes: Math.min(bytes, bytesMax || bytes),
      expires: Math.min(expires, expiresMax || expires),
      idle_heartbeat: nanos(heartbeatMs),
    }
    const subject = `${domainOf(connection.nc).apiPrefix}.CONSUMER.MSG.NEXT.${stream}.${this.#consumer}`
    this.#due = messages
    this.#requests++
    this.#hasReceived = true
    this.#missed = 0
    if (connection.nc.isClosed()) return this.#lose('the connection is closed')
    connection.nc.publish(subject, JSON.stringify(request), { reply: this.#replySubject })
  }

  get #replySubject(): string {
    return `${this.#inbox}.${this.#requests}`
  }

  /** Ends the session without calling `onLost`. */
  close(): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#cancelWatch()
    this.#subscription.unsubscribe()
    const { connection, stream } = this.#deps
    // If this is not sent, the server removes the consumer after a while.
    if (connection.isConnected) connection.jsm.consumers.delete(stream, this.#consumer).catch(() => {})
  }

  #take(message: Msg): void {
    this.#hasReceived = true
    if (this.#isOver) return
    if (message.subject.startsWith(this.#inbox)) return this.#takeStatus(message)
    const { delivery, sequence, waiting } = numbersOf(message.reply ?? '')
    if (delivery !== this.#delivered + 1)
      return this.#lose(`expected delivery ${this.#delivered + 1}, found ${delivery}`)
    this.#delivered = delivery
    this.#due--
    this.#deps.onMessage(message, sequence, waiting)
    // Not every server reports a complete request.
    if (this.#due === 0) this.#deps.onIdle()
  }

  #takeStatus({ subject, headers }: Msg): void {
    if (this.#due === 0 || subject !== this.#replySubject) return
    const code = headers?.code
    const description = headers?.description ?? ''
    if (code === HEARTBEAT) {
      const last = Number(headers?.get('Nats-Last-Consumer') || this.#delivered)
      if (last !== this.#delivered) this.#lose(`expected delivery ${this.#delivered} last, found ${last}`)
      return
    }
    if (code !== TIMED_OUT && !(code === ENDED && ONLY_THE_REQUEST.test(description)))
      return this.#lose(`${code} ${description}`.trim())
    this.#due = 0
    this.#deps.onIdle()
  }

  /** Checks regularly whether anything arrived from the server. A long turn of this process does not count as silence. */
  #watch(): () => void {
    const { clock, limits } = this.#deps
    return clock.after(limits.clusterInboxHeartbeatMs, () => {
      this.#missed = this.#hasReceived || !this.isAsking ? 0 : this.#missed + 1
      this.#hasReceived = false
      if (this.#missed >= MISSED_MAX) return this.#lose(`${this.#missed} heartbeats missed`)
      this.#cancelWatch = this.#watch()
    })
  }

  #lose(why: string): void {
    if (this.#isOver) return
    this.close()
    this.#deps.onLost(why)
  }
}

/** From `$JS.ACK.[<domain>.<account>.]<stream>.<consumer>.<tries>.<sequence>.<delivery>.<time>.<pending>[.…]`. */
function numbersOf(reply: string): Record<'sequence' | 'delivery' | 'waiting', number> {
  const tokens = reply.split('.')
  const at = tokens.length > 9 ? 7 : 5
  return {
    sequence: Number(tokens[at]),
    delivery: Number(tokens[at + 1]),
    waiting: Number(tokens[at + 3]),
  }
}
