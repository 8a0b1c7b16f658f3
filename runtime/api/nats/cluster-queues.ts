/** Queues in a cluster: polls go to the coordinator, reports to the owners of their actors, and shards reach each other. */

import { decodeReceived, encode } from '../../../actors/codec/codec.js'
import type { Api } from '../../../actors/contract/contract.js'
import type { LeasedTask, ReportResult } from '../../../actors/contract/queues.js'
import type { Limits } from '../../../actors/limits/limits.js'
import type { ClusterClient } from '../../../cluster/index.js'
import { COORDINATOR_SHARD, type QueueNetwork, type SyncReply } from '../../core/engine/index.js'
import { admitPoll, admitReports, refusedReport, releaseAll } from '../../features/queues/worker-verbs.js'
import { errorIn } from '../control/wire-reply.js'
import type { ShardRequests } from './shard-requests.js'

/** The request to a shard's owner that carries a `QueueMessage`. */
export const QUEUE_VERB = 'queue'

export function queueNetwork(shard: number, client: ClusterClient, limits: Limits): QueueNetwork {
  return {
    shard,
    shards: client.shards,
    send: async (to, message) => {
      // Tickets make it safe to send a message to the next owner as well, but the reply to grants must be awaited.
      const isRead = message.type === 'changed' || message.grants.length === 0
      const response = decodeReceived(
        await client.owners.ask(to, QUEUE_VERB, encode(message), {
          timeoutMs: limits.shardAwayMsMax,
          isRead,
        }),
      )
      const { ok, result } = response as { ok: boolean; result: SyncReply | undefined }
      if (!ok) throw errorIn(response)
      return result
    },
  }
}

export function workerVerbs(
  client: ClusterClient,
  requests: ShardRequests,
  limits: Limits,
): Pick<Api, 'poll' | 'report'> {
  const verbs: Pick<Api, 'poll' | 'report'> = {
    /** A long poll is a series of short ones, since the coordinator does not learn that the caller has gone. */
    poll: async input => {
      const { signal, ...request } = admitPoll(input, limits)
      const endsAt = client.clock.elapsed() + request.timeoutMs
      for (let leftMs = request.timeoutMs; ; ) {
        const timeoutMs = Math.min(leftMs, limits.queueRefreshMs)
        const tasks = await requests.of<readonly LeasedTask[]>(COORDINATOR_SHARD, 'poll', {
          ...request,
          timeoutMs,
        })
        if (signal?.aborted === true) return releaseAll(verbs, tasks)
        leftMs = Math.floor(endsAt - client.clock.elapsed())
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
      const byShard = new Map(await Promise.all(responses))
      return shards.map(shard => byShard.get(shard)!.shift()!)
    },
  }
  return verbs
}
