/**
 * A cluster's streams on a server for one test, and inboxes that read them. Deliveries are collected as they arrive,
 * unless the test takes them itself.
 */
import type { TestContext } from 'node:test'
import type { JetStreamClient, JetStreamManager } from '@nats-io/jetstream'
import { headers } from '@nats-io/transport-node'
import { HeapBudget } from '#actors/limits/heap-budget.ts'
import { type Limits, limitsWith } from '#actors/limits/limits.ts'
import type { Command } from '#actors/model/command.ts'
import type { InboxPosition } from '#actors/model/commit.ts'
import type { Delivery } from '#actors/ports/inbox.ts'
import { type ClusterConnection, connectCluster } from '#cluster/connection/connection.ts'
import { shardOf } from '#cluster/connection/names.ts'
import { StreamInbox, type StreamInboxDeps } from '#cluster/inbox/stream-inbox.ts'
import type { ClusterLayout } from '#cluster/streams/stream-plans.ts'
import { commandMessage, type Sending, type WireMessage } from '#cluster/wire/command-message.ts'
import { waitForStreams } from '#runtime/api/nats/connect-cluster.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import type { NatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { testLimits } from '../timeouts.ts'
import { ended, until } from '../until.ts'
import { jetstreamOf, managerOf, serverFor } from './nats-fixture.ts'
import type { NatsCluster } from './start-cluster.ts'

const SHARDS = 4
const AGAIN_MS = 5_000

export interface InboxFixture {
  readonly server: NatsServer
  readonly connection: ClusterConnection
  readonly layout: ClusterLayout
  /** For the test to inspect the streams. */
  readonly jsm: JetStreamManager
  readonly js: JetStreamClient
  /** Resolves with the message's sequence in the stream. */
  publish(message: WireMessage): Promise<number>
  /** Publishes a command, and resolves with its sequence in the stream. */
  send(command: Command, sending?: Sending): Promise<number>
  read(options?: Partial<StreamInboxDeps>): ReadInbox
}

/** @param cluster its first server is used; without it, a new server is started. */
export async function inboxFixture(
  t: TestContext,
  limits: Partial<Limits> = {},
  cluster?: NatsCluster,
): Promise<InboxFixture> {
  const server = cluster?.servers[0] ?? (await serverFor(t))
  const connection = await connectCluster(
    { servers: server.url },
    'inbox',
    limitsWith({ ...testLimits, clusterAckMs: 4_000 }),
  )
  t.after(() => connection.nc.close())
  const shape = { shards: SHARDS, replicas: cluster?.servers.length ?? 1 }
  const own = { clock: new SystemClock(), limits: limitsWith() }
  const layout = await waitForStreams(connection, undefined, shape, own)
  const js = jetstreamOf(connection.nc)
  const publish = async ({ subject, headers: given, body }: WireMessage) => {
    const marked = headers()
    for (const [name, value] of given) marked.set(name, value)
    if (!marked.has('Nats-Msg-Id')) return (await js.publish(subject, body, { headers: marked })).seq
    // Retries if the server is down; the message id prevents duplicates.
    return (await until(() => js.publish(subject, body, { headers: marked, timeout: AGAIN_MS }))).seq
  }
  return {
    server,
    connection,
    layout,
    jsm: await managerOf(connection.nc),
    js,
    publish,
    send: (command, sending) => publish(commandMessage(command, layout.names, sending)),
    read: (options = {}) => {
      const inbox = new ReadInbox({
        kind: 'commands',
        shard: 0,
        connection,
        layout,
        clock: new SystemClock(),
        limits: limitsWith({ clusterInboxHeartbeatMs: 500, ...limits }),
        heap: new HeapBudget(limitsWith(limits)),
        admit: () => undefined,
        reply: () => {},
        ...options,
      })
      t.after(() => inbox.stop())
      return inbox
    },
  }
}

type ReadDeps = Omit<StreamInboxDeps, 'failed'>

class ReadInbox {
  readonly inbox: StreamInbox
  readonly deliveries: Delivery[] = []
  /** Resolves with the error if the inbox fails. */
  readonly failure: Promise<unknown>
  #isTaking = true
  #waiting: (() => void)[] = []

  constructor(deps: ReadDeps) {
    let failed: (error: unknown) => void = () => {}
    this.failure = new Promise(resolve => {
      failed = resolve
    })
    this.inbox = new StreamInbox({ ...deps, failed })
    this.inbox.onArrival(() => {
      if (this.#isTaking) this.takeAll()
    })
  }

  start(after?: InboxPosition): Promise<void> {
    return this.inbox.start(after)
  }

  stop(): Promise<void> {
    return this.inbox.stop()
  }

  /** Whether arriving deliveries are collected. If false, they stay in the inbox. */
  set isTaking(isTaking: boolean) {
    this.#isTaking = isTaking
  }

  takeAll(): void {
    for (let next = this.inbox.shift(); next !== undefined; next = this.inbox.shift())
      this.deliveries.push(next)
    for (const wake of this.#waiting.splice(0)) wake()
  }

  /** Resolves when `count` deliveries have been collected in total. */
  async until(count: number): Promise<readonly Delivery[]> {
    while (this.deliveries.length < count) {
      const arrival = new Promise<void>(resolve => this.#waiting.push(resolve))
      await ended(arrival, `${count} deliveries`, () => `${this.deliveries.length}, with the ids ${this.ids}`)
    }
    return this.deliveries
  }

  get ids(): readonly string[] {
    return this.deliveries.map(one => one.command.commandId)
  }
}

/** Yields the keys of the orders in a shard, in ascending order and without end. */
export function* keysIn(shard: number): Generator<string> {
  for (let number = 0; ; number++) if (shardOf(`order/o-${number}`, SHARDS) === shard) yield `o-${number}`
}

/** `count` events for actors of a shard, each with its number as command id. */
export function eventsFor(shard: number, count: number, from = 0): Command[] {
  const keys = keysIn(shard)
  return Array.from({ length: count }, (_, index) => ({
    kind: 'message',
    commandId: `${from + index}`,
    target: `order/${keys.next().value}`,
    event: { type: 'ADD', amount: from + index },
  }))
}

export function numbers(count: number, from = 0): string[] {
  return Array.from({ length: count }, (_, index) => `${from + index}`)
}
