/** How programs of 1.4 name and share its new options. This file only has to compile. */

import type { NatsConnection } from '@nats-io/transport-node'
import { type ClusterOptions, httpStatusOf, ref } from 'perdure'
import { type ConnectNatsOptions, connectNats } from 'perdure/nats'
import { sendTo } from 'xstate'
import { depot } from './actors.js'

const cluster: ClusterOptions = { servers: 'tls://nats-1:4222', tls: { handshakeFirst: true } }

const mailer: ConnectNatsOptions = { label: 'mailer', logger: console }

export const openConnections = (): Promise<NatsConnection>[] => [
  connectNats(cluster),
  connectNats(cluster, mailer),
]

export const answerRefusal = (error: unknown): Response => new Response(null, { status: httpStatusOf(error) })

export const reportArrival = sendTo(ref(depot, 'north'), { type: 'ARRIVED', parcel: 'p' })
