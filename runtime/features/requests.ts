/** Where features register the requests that they serve: their verbs, and the commands to their built-in actors. */

import type { Api } from '#actors/contract/contract.js'
import type { Address } from '#actors/model/address.js'
import type { BuiltInType } from '#runtime/core/handle/built-in-type.js'
import type { Recipient } from '#runtime/core/handle/service.js'
import type { Retries } from '#runtime/core/shard/retry/retries.js'
import type { Shard, ShardService } from '#runtime/core/shard/shard-service.js'
import { appliedIf } from './batches/apply-if.js'
import { BATCH_TYPE } from './batches/batch-workflow.js'
import { batchRequests } from './batches/requests.js'
import { GROUP_TYPE } from './consumer-groups/group-actor.js'
import { groupRequests } from './consumer-groups/requests.js'
import { queueVerbs } from './queues/worker-verbs.js'
import { scheduleRequests } from './schedules/requests.js'
import { SCHEDULE_TYPE } from './schedules/schedule-actor.js'

export const BUILT_IN_TYPES: ReadonlyMap<string, BuiltInType> = new Map([
  [BATCH_TYPE, batchRequests],
  [SCHEDULE_TYPE, scheduleRequests],
  [GROUP_TYPE, groupRequests],
])

interface FeatureDeps {
  readonly service: ShardService
  readonly retries: Retries
  shard(): Shard
  root(address: Address): Recipient
}

export function featureVerbs({
  service,
  retries,
  shard,
  root,
}: FeatureDeps): Pick<Api, 'poll' | 'report' | 'applyIf'> {
  return {
    ...queueVerbs(service, shard),
    applyIf: request => appliedIf(() => root(request.address), service, retries, request),
  }
}
