/**
 * A shard's inbox on a stream: reads ahead and delivers each command once, with its stream position. Commands from
 * other shards are not deduplicated by id, so a position that is read twice means a command that is stepped twice.
 */
import type { InboxPosition } from '#actors/model/commit.ts'
import type { Delivery, Inbox } from '#actors/ports/inbox.ts'
import type { Random } from '../random.ts'
import type { Sabotage } from '../sabotage.ts'
import type { Owner, Scheduler } from '../scheduler.ts'
import { type ClientMessage, hashOf, type Sent, type SharedStreams } from './shared-streams.ts'
import { StreamReader } from './stream-reader.ts'

export interface InboxDeps {
  readonly kind: InboxPosition['inbox']
  readonly shard: number
  readonly scheduler: Scheduler
  readonly random: Random
  readonly process: Owner
  readonly streams: SharedStreams
  /** Reading pauses while at least this many deliveries are buffered. */
  readonly readAhead: number
  readonly sabotage: Sabotage | undefined
  fail(what: string): void
}

export class SimulatedInbox implements Inbox {
  readonly #deps: InboxDeps
  #arrived: Delivery[] = []
  #reader: StreamReader<Sent | ClientMessage> | undefined
  #isOver = false
  #listener = () => {}

  constructor(deps: InboxDeps) {
    this.#deps = deps
  }

  shift(): Delivery | undefined {
    const next = this.#arrived.shift()
    if (next !== undefined) this.#reader?.goOn()
    return next
  }

  get size(): number {
    return this.#arrived.length
  }

  onArrival(listener: () => void): void {
    this.#listener = listener
  }

  start(after: InboxPosition | undefined): void {
    if (this.#isOver) return
    const { shard, fail, kind, readAhead } = this.#deps
    const sequence = after?.sequence ?? 0
    const from = after?.index === undefined ? sequence : sequence - 1
    if (sequence > 0 && this.#next(sequence - 1)?.sequence !== sequence)
      fail(`shard ${shard}: there is no message ${sequence} in its ${kind}, and it was read`)
    let taken = after?.index ?? 0
    this.#reader = new StreamReader<Sent | ClientMessage>(
      {
        ...this.#deps,
        next: last => this.#next(last),
        mayRead: () => this.#arrived.length < readAhead,
        take: message => {
          this.#arrived.push(...this.#deliveriesOf(message).slice(taken))
          this.#deps.sabotage?.arrived?.(this.#arrived, kind)
          taken = 0
          this.#listener()
        },
      },
      from,
    )
  }

  stop(): void {
    this.#isOver = true
    this.#arrived = []
    void this.#reader?.stop()
  }

  #next(after: number): Sent | ClientMessage | undefined {
    const { streams, shard, kind } = this.#deps
    return kind === 'sends' ? streams.sentTo(shard, after) : streams.toldTo(shard, after)
  }

  #deliveriesOf(message: Sent | ClientMessage): Delivery[] {
    const { kind, random, process } = this.#deps
    const inboxPosition: InboxPosition = { inbox: kind, sequence: message.sequence, hash: hashOf(message) }
    if ('command' in message) {
      const { command, refusal, reply, unwanted } = message
      const respond: Delivery['respond'] = answer => {
        // A reply may be lost.
        if (process.alive && random.chance(0.95)) reply?.(answer)
        if (process.alive) unwanted?.(answer)
      }
      const replying = reply === undefined ? { wantsNoReply: true } : {}
      return [
        {
          command,
          bytes: 100,
          inboxPosition,
          ...replying,
          ...(refusal === undefined ? {} : { refusal }),
          respond,
        },
      ]
    }
    const { commands } = message
    return commands.map((command, at) => ({
      command,
      bytes: 100,
      wantsNoReply: true,
      inboxPosition: at === commands.length - 1 ? inboxPosition : { ...inboxPosition, index: at + 1 },
      respond: () => {},
    }))
  }
}
