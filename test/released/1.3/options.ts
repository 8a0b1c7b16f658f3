/** How programs of 1.3 name and share its new options. This file only has to compile. */

import { connect, type NatsConnection, type NodeConnectionOptions } from '@nats-io/transport-node'
import type { ConsumerGroupOptions, Runtime } from 'perdure'
import { connectWithFailover, type StreamSourceOptions, streamSource } from 'perdure/nats'
import { invoice } from './actors.js'

const beginnings: ConsumerGroupOptions<'paid'>[] = [{ from: 'move' }, { from: new Date(0), events: ['paid'] }]

export const openGroups = (runtime: Runtime) =>
  beginnings.map((options, index) => runtime.consumerGroup(`group-${index}`, invoice, options))

const waiting: Pick<StreamSourceOptions, 'onBug' | 'onOutage'> = { onBug: 'wait', onOutage: 'wait' }

export const source = streamSource({ ...waiting, name: 'payments', stream: 'PAYMENTS', route() {} })

export const openConnections = (shared: NodeConnectionOptions): Promise<NatsConnection>[] => [
  connectWithFailover(connect, shared),
  connectWithFailover(connect, { servers: ['nats-1', 'nats-2'], pingInterval: 2_000 }),
  connectWithFailover<NodeConnectionOptions, NatsConnection>(options => connect(options), shared),
]
