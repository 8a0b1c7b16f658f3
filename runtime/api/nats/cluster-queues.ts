/** Queues in a cluster: polls go to the coordinator, reports to the owners of their actors, and shards reach each other. */

import { encode } from '#actors/codec/codec.ts'
import type { Api } from '#actors/contract/contract.ts'
import type { LeasedTask, ReportResult } from '#actors/contract/queues.ts'
import { UnavailableError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { sleep } from '#actors/ports/timers.ts'
import type { ClusterClient } from '#cluster/index.ts'
import {
  COORDINATOR_SHARD,
  type PollRequest,
  type QueueNetwork,
  type SyncReply,
} from '#runtime/core/engine/index.ts'
import { reconnectDelayMs } from '#runtime/core/util/backoff.ts'
import {
  admitPoll,
  admitReports,
  type Lease,
  refusedReport,
  releaseAll,
  releaseOf,
} from '#runtime/features/queues/worker-verbs.ts'
import { successIn } from '../control/wire-reply.ts'
import { isAway } from '../remote/reconnecting.ts'
import type { ShardRequests } from './shard-requests.ts'

/** The request to a shard's owner that carries a `QueueMessage`. */
export const QUEUE_VERB = 'queue'

/** Identifies a poll. A poller has one poll at a time, and is not used again after a failure. */
export interface PollId {
  readonly poller: string
  readonly number: number
}

export function queueNetwork(shard: number, client: ClusterClient, limits: Limits): QueueNetwork {
  return {
    shard,
    shards: client.shards,
    send: async (to, message) => {
      // A message is either a shard's note that its queues have `changed`, or a sync from the coordinator, whose grants
      // let the shard begin attempts. Sending a request to the next owner as well would be safe even for grants,
      // since a shard ignores those with an old ticket, but their reply must be awaited.
      const mayGoToNextOwner = message.type === 'changed' || message.grants.length === 0
      const ask = async (): Promise<SyncReply | undefined> => {
        const how = { timeoutMs: limits.shardAwayMsMax, isRead: mayGoToNextOwner }
        return successIn<SyncReply | undefined>(await client.owners.ask(to, QUEUE_VERB, encode(message), how))
          .result
      }
      // A grant with `leaseMs` is for a worker, which gets its attempts only through the reply. So such a sync is
      // repeated during an outage, and the shard answers a repetition with the same reply.
      const hasLeases =
        message.type !== 'changed' && message.grants.some(({ leaseMs }) => leaseMs !== undefined)
      return hasLeases ? throughOutage(client.clock, limits, ask) : ask()
    },
  }
}

/** Repeats a request for `remoteReplyMsMax` while its shard cannot be reached. The pauses do not keep the process alive. */
async function throughOutage<Result>(
  clock: Clock,
  limits: Limits,
  request: () => Promise<Result>,
): Promise<Result> {
  const endsAt = clock.elapsed() + limits.remoteReplyMsMax
  for (let retries = 0; ; retries++) {
    try {
      return await request()
    } catch (error) {
      if (!isAway(error) || clock.elapsed() >= endsAt) throw error
    }
    await sleep({ after: (clock.inBackground ?? clock.after).bind(clock) }, reconnectDelayMs(retries))
  }
}

export function workerVerbs(
  client: ClusterClient,
  requests: ShardRequests,
  limits: Limits,
  mintId: () => string,
): Pick<Api, 'poll' | 'report'> {
  /** The next id of each poller that is not polling now. Concurrent polls take different pollers. */
  const nextIds: PollId[] = []

  async function pollOnce(request: PollRequest): Promise<readonly LeasedTask[]> {
    const id = nextIds.pop() ?? { poller: mintId(), number: 1 }
    try {
      const tasks = await requests.of<readonly LeasedTask[]>(COORDINATOR_SHARD, 'poll', { ...id, ...request })
      nextIds.push({ poller: id.poller, number: id.number + 1 })
      return tasks
    } catch (error) {
      // The coordinator may have leased attempts in a reply that was lost. If releasing them fails, the leases expire.
      if (request.max > 0 && isAway(error))
        throughOutage(client.clock, limits, () => releaseMissed(id, request.queue)).catch(() => {})
      throw error
    }
  }

  /**
   * Releases the attempts that were leased in a poll whose reply was lost. The poll is repeated under its id to get
   * them. An owner that does not know the poll sees a request for no attempts.
   */
  async function releaseMissed(id: PollId, queue: string): Promise<void> {
    const leases = await requests.of<readonly Lease[]>(COORDINATOR_SHARD, 'poll', {
      ...id,
      queue,
      max: 0,
      activities: [],
    })
    const results = await verbs.report({ reports: leases.map(releaseOf) })
    if (results.some(({ error }) => error?.retryable)) throw new UnavailableError('a lease was not released')
  }

  const verbs: Pick<Api, 'poll' | 'report'> = {
    /** A long poll is a series of short ones, since the coordinator does not learn that the caller has gone. */
    poll: async input => {
      const { signal, ...request } = admitPoll(input, limits)
      const endsAt = client.clock.elapsed() + request.timeoutMs
      for (let leftMs = request.timeoutMs; ;) {
        const timeoutMs = Math.min(leftMs, limits.queueRefreshMs)
        const tasks = await pollOnce({ ...request, timeoutMs })
        if (signal?.aborted === true) return releaseAll(verbs, tasks)
        leftMs = Math.floor(endsAt - client.clock.elapsed())
        // A poll with `max: 0` only shows that the worker is there, so it does not wait.
        if (tasks.length > 0 || request.max === 0 || leftMs <= 0) return tasks
      }
    },
    report: async input => {
      const shards = admitReports(input, limits).map(({ actor }) => client.shardOf(actor))
      const responses = [...new Set(shards)].map(async shard => {
        const own = input.reports.filter((_, at) => shards[at] === shard)
        const results = await requests
          .of<ReportResult[]>(shard, 'report', { reports: own })
          .catch((error: unknown) => own.map(() => refusedReport(error)))
        return [shard, results] as const
      })
      // If the replies are late, check that the NATS server responds. A silent one would cost the worker its leases.
      const cancelCheck = client.clock.after(limits.clusterAckMs, () => void client.checkServer())
      const byShard = new Map(await Promise.all(responses).finally(cancelCheck))
      // Put the results back into the order of the reports.
      return shards.map(shard => byShard.get(shard)!.shift()!)
    },
  }
  return verbs
}
