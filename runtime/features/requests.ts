/** Where features register the requests that they serve: their verbs, and the commands to their built-in actors. */

import type { Api } from '#actors/contract/contract.ts'
import type { Address } from '#actors/model/address.ts'
import type { BuiltInType } from '#runtime/core/handle/built-in-type.ts'
import type { Recipient } from '#runtime/core/handle/service.ts'
import type { Retries } from '#runtime/core/shard/retry/retries.ts'
import type { Shard, ShardService } from '#runtime/core/shard/shard-service.ts'
import { appliedIf } from './batches/apply-if.ts'
import { BATCH_TYPE } from './batches/batch-workflow.ts'
import { batchRequests } from './batches/requests.ts'
import { GROUP_TYPE } from './consumer-groups/group-actor.ts'
import { groupRequests } from './consumer-groups/requests.ts'
import { queueVerbs } from './queues/worker-verbs.ts'
import { scheduleRequests } from './schedules/requests.ts'
import { SCHEDULE_TYPE } from './schedules/schedule-actor.ts'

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
