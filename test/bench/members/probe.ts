/**
 * Replaces `createRuntime` in the order service, for the members bench. It counts the member's function calls, its
 * traffic with NATS, and the events that its consumers read and handle, and prints a `Probe` as a line of JSON at each
 * SIGUSR2.
 */
import { Session } from 'node:inspector/promises'
import {
  type ConsumerOptions,
  createRuntime as createOriginal,
  type Runtime,
  type RuntimeOptions,
} from 'perdure'
import { CLUSTER_LEASE_MS } from '#actors/limits/limits.ts'
import { toMs } from '#actors/options/duration.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'

export * from 'perdure'

/** The totals of a member since its start, and the number of shards that it owns now. */
export interface Probe {
  readonly owned: number
  readonly eventsRead: number
  readonly eventsHandled: number
  readonly mainCpuMs: number
  readonly calls: number
  readonly messagesSent: number
  readonly messagesReceived: number
  readonly bytesSent: number
  readonly bytesReceived: number
}

/** How many times slower the member runs than on a machine of its own, because it shares the cores with others. */
const slowdown = Number(process.env.BENCH_SLOWDOWN)
const counts = { eventsRead: 0, eventsHandled: 0, calls: 0 }

/** Counting calls slows the member down, so a run that is timed counts none. */
const countsCalls = process.env.BENCH_TIMED !== 'true'
const session = new Session()
session.connect()
await session.post('Profiler.enable')
if (countsCalls) await session.post('Profiler.startPreciseCoverage', { callCount: true })

/** A slow member must not lose its shards, since the takeovers would count as the orders' cost. */
const PATIENT_LIMITS = {
  leaseMs: Math.min(6_000 * slowdown, 30_000),
  clusterAckMs: 30_000,
  clusterConnectMs: 30_000,
  askTimeoutMs: 120_000,
}

export async function createRuntime(options: RuntimeOptions): Promise<Runtime> {
  const runtime = await createOriginal({ ...options, limits: { ...options.limits, ...PATIENT_LIMITS } })
  const member = runtime as unknown as ClusterMember
  countReadEvents(member)
  countHandledEvents(runtime)
  process.on('SIGUSR2', async () => {
    const { result } = countsCalls ? await session.post('Profiler.takePreciseCoverage') : { result: [] }
    const { user, system } = process.threadCpuUsage()
    for (const { functions } of result) for (const { ranges } of functions) counts.calls += ranges[0]!.count
    const { outMsgs, inMsgs, outBytes, inBytes } = member.sourceNetwork.connection.nc.stats()
    const probe: Probe = {
      ...counts,
      owned: member.owned.length,
      mainCpuMs: (user + system) / 1000,
      messagesSent: outMsgs,
      messagesReceived: inMsgs,
      bytesSent: outBytes,
      bytesReceived: inBytes,
    }
    console.log(`probe: ${JSON.stringify(probe)}`)
  })
  return runtime
}

function countReadEvents({ api }: ClusterMember): void {
  const { eventLog } = api
  const counting: typeof eventLog = async function* (request) {
    for await (const page of eventLog(request)) {
      counts.eventsRead += page.events.length
      yield page
    }
  }
  Object.assign(api, { eventLog: counting })
}

function countHandledEvents(runtime: Runtime): void {
  const openGroup = runtime.consumerGroup.bind(runtime)
  const consumerGroup = async (...request: Parameters<typeof openGroup>) => {
    const group = await openGroup(...request)
    const consume: typeof group.consume = (handler, options = {}) => {
      const counting: typeof handler = delivery => {
        counts.eventsHandled++
        return handler(delivery)
      }
      return group.consume(counting, slowedDown(options))
    }
    return { ...group, consume }
  }
  Object.assign(runtime, { consumerGroup })
}

/**
 * A consumer's timers do not slow down with its member, so each of its reports would cover fewer events than on a
 * machine of its own. `gatherMs` and `leaseMs` decide how often it reports.
 */
function slowedDown(options: ConsumerOptions): ConsumerOptions {
  const { gatherMs, leaseMs = CLUSTER_LEASE_MS } = options
  return {
    ...options,
    leaseMs: toMs(leaseMs) * slowdown,
    ...(gatherMs !== undefined && { gatherMs: toMs(gatherMs) * slowdown }),
  }
}
