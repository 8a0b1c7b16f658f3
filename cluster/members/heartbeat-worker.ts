/**
 * The thread that renews this member's lease over a connection of its own. So the member stays alive however busy the engine's
 * thread is, and a frozen process stops both. The threads exchange messages; whether the lease holds is in shared memory
 * (lease-cell.ts).
 */

import { parentPort, workerData } from 'node:worker_threads'
import type { Limits } from '../../actors/limits/limits.js'
import { type ClusterConnection, connectCluster, StalledServer } from '../connection/connection.js'
import type { ClusterOptions } from '../connection/connection-settings.js'
import { messageOf } from '../connection/message-of.js'
import { openBucket } from './buckets.js'
import { LeaseCell } from './lease-cell.js'
import { LeaseRenewal, type MemberSession } from './lease-renewal.js'
import type { MemberAbout } from './member-record.js'

export interface HeartbeatTask {
  readonly cluster: ClusterOptions
  readonly bucket: string
  readonly replicas: number
  readonly cell: SharedArrayBuffer
  readonly limits: Limits
  readonly about: MemberAbout
}

/** Orders to the thread. `say` sends a heartbeat with new contents at once; `end` removes the member's key and ends the thread. */
export type HeartbeatOperation =
  | { readonly kind: 'say'; readonly about: MemberAbout }
  | { readonly kind: 'end' }

export type HeartbeatNews =
  | { readonly kind: 'session'; readonly session: MemberSession }
  | { readonly kind: 'lost'; readonly reason: string }
  | { readonly kind: 'trouble'; readonly message: string }
  /** A heartbeat that was not acknowledged. */
  | { readonly kind: 'missed'; readonly message: string }
  | { readonly kind: 'ended' }

const task = workerData as HeartbeatTask
const port = parentPort
if (port === null) throw new Error('heartbeat-worker must run in a worker thread, started by heartbeat.ts')
const post = (news: HeartbeatNews): void => port.postMessage(news)

const { limits } = task
const everyMs = limits.leaseMs / 3
let about = task.about
let isEnding = false
let wake: (() => void) | undefined
let renewal: LeaseRenewal | undefined
/** When a heartbeat was last acknowledged. */
let heardMs = Number.NEGATIVE_INFINITY

port.on('message', (order: HeartbeatOperation) => {
  if (order.kind === 'end') isEnding = true
  else about = order.about
  wake?.()
})

async function connected(): Promise<ClusterConnection> {
  for (;;) {
    try {
      return await connectCluster(task.cluster, `${about.id} heartbeat`, limits)
    } catch (error) {
      post({ kind: 'trouble', message: messageOf(error) })
      if (isEnding) throw error
      await pause(limits.clusterReconnectMs)
    }
  }
}

/** Ends early when an order arrives. */
function pause(ms: number): Promise<void> {
  return new Promise(resolve => {
    const timer = setTimeout(done, ms)
    function done(): void {
      clearTimeout(timer)
      wake = undefined
      resolve()
    }
    wake = done
  })
}

async function beat(connection: ClusterConnection): Promise<boolean> {
  try {
    renewal ??= new LeaseRenewal(
      {
        kv: await openBucket(connection.nc, task.bucket, task.replicas),
        cell: new LeaseCell(task.cell),
        answerMsMax: everyMs,
        onSession: session => post({ kind: 'session', session }),
        onLost: reason => post({ kind: 'lost', reason }),
      },
      about,
    )
    renewal.say(about)
    return await renewal.beat()
  } catch (error) {
    post({ kind: 'missed', message: messageOf(error) })
    return false
  }
}

async function run(): Promise<void> {
  const connection = await connected()
  const stalledServer = new StalledServer(connection, limits.leaseMs, performance.now())
  while (!isEnding) {
    const begun = performance.now()
    const said = about
    const isRenewed = await beat(connection)
    if (isRenewed) heardMs = performance.now()
    else stalledServer.leave(performance.now(), heardMs)
    if (isEnding || said !== about) continue
    const waitMs = isRenewed ? everyMs - (performance.now() - begun) : limits.clusterReconnectMs
    await pause(Math.max(1, waitMs))
  }
  await renewal?.end().catch((error: unknown) => post({ kind: 'trouble', message: messageOf(error) }))
  await connection.close()
}

void run()
  .catch((error: unknown) => post({ kind: 'trouble', message: messageOf(error) }))
  .then(() => {
    post({ kind: 'ended' })
    port.close()
  })
