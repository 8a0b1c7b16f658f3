/** The verbs that describe a cluster: `definition`, `system` and `doctor`. They respond also while some members cannot. */

import { toErrorValue } from '../../../actors/codec/codec.js'
import type { Api, Input } from '../../../actors/contract/contract.js'
import type { DefinitionView } from '../../../actors/contract/definition.js'
import type { Finding } from '../../../actors/contract/system.js'
import { OlderOwnerError, UnavailableError } from '../../../actors/errors/errors.js'
import { type ClusterSystemDeps, clusterSystem } from '../../system/cluster-system.js'
import { findingsOf } from '../../system/findings.js'
import type { ShardRequests, ShardWire } from './shard-requests.js'

export interface ClusterStatus extends Pick<ClusterSystemDeps, 'tables' | 'readEvents'> {
  /** The checks of servers, streams and members. Absent for a client, which asks a member to run them. */
  readonly check: (() => Promise<readonly Finding[]>) | undefined
}

export function statusVerbs(
  wire: ShardWire & { readonly status: ClusterStatus },
  requests: ShardRequests,
  api: () => Api,
): Pick<Api, 'definition' | 'system' | 'doctor'> {
  const { shards, clock, status } = wire
  const system = clusterSystem({ ...status, shards, clock, ofShard: one => requests.of(one, 'system', {}) })
  const { check } = status
  const doctor = async () =>
    check === undefined
      ? requests
          .of<Finding[]>(0, 'doctor', {})
          .catch(async error => [notChecked(error), ...(await findingsOf(api()))])
      : (await Promise.all([check().catch(notChecked), findingsOf(api())])).flat()
  return {
    definition: request => definitionOf(request, wire, requests),
    system: shared(system),
    doctor: shared(doctor),
  }
}

/** Calls that overlap get the same result. */
function shared<Result>(read: () => Promise<Result>): () => Promise<Result> {
  let running: Promise<Result> | undefined
  return () => {
    running ??= read().finally(() => {
      running = undefined
    })
    return running
  }
}

function notChecked(error: unknown): Finding {
  const why =
    error instanceof OlderOwnerError
      ? 'the member that was asked runs an earlier version of Perdure'
      : toErrorValue(error).message
  const advice = "'perdure doctor --nats URL' checks servers, streams and members"
  return { about: 'cluster', verdict: 'poor', found: `not checked: ${why}`, advice }
}

/** During a deploy the first shard's owner may lack the code, or the verb. Then the others are asked. */
async function definitionOf(
  request: Input<'definition'>,
  wire: ShardWire,
  requests: ShardRequests,
): Promise<DefinitionView> {
  const ask = (shards: readonly number[]) =>
    Promise.allSettled(shards.map(shard => requests.of<DefinitionView>(shard, 'definition', request)))
  const viewsIn = (results: PromiseSettledResult<DefinitionView>[]) =>
    results.flatMap(one => (one.status === 'fulfilled' ? one.value : []))
  const results = await ask([request.ofActor === undefined ? 0 : wire.shardOf(request.ofActor)])
  if (request.ofActor === undefined && viewsIn(results)[0]?.hasCode !== true)
    results.push(...(await ask(Array.from({ length: wire.shards - 1 }, (_, index) => index + 1))))
  const views = viewsIn(results)
  const view = views.find(one => one.hasCode) ?? views[0]
  if (view !== undefined) return view
  const errors = results.flatMap(one => (one.status === 'rejected' ? [one.reason] : []))
  throw (
    errors.find(error => !(error instanceof OlderOwnerError)) ??
    new UnavailableError(
      `the definition of '${request.type}' is on a member with an earlier version of Perdure, which cannot describe it: upgrade that member`,
      undefined,
      false,
    )
  )
}
