/**
 * Connects the features that every runtime has (schedules, batches, consumer groups and queues) to the engine and to
 * the HTTP handler.
 */

import { type Behavior, behavior, type Definition } from '#actors/model/definition.ts'
import { Bindings, type ShardFeatures } from '#runtime/core/engine/index.ts'
import { lazyBehavior, noRuntime } from '#runtime/core/handle/lazy-behavior.ts'
import type { ActorService } from '#runtime/core/handle/service.ts'
import type { OfflineFeatures } from '#runtime/core/shard/offline-operations.ts'
import { BATCH_TYPE, batchActor } from './batches/batch-workflow.ts'
import { admitBatch, batchAccess, batchBehavior, type OwnClient } from './batches/client.ts'
import { childEventWarning } from './consumer-groups/child-events.ts'
import { eraseEvents } from './consumer-groups/erased-events.ts'
import { GROUP_TYPE, groupActor } from './consumer-groups/group-actor.ts'
import { firstUnread } from './consumer-groups/unread-events.ts'
import { pauseRules } from './pause-rules.ts'
import { ShardQueues } from './queues/shard-queues.ts'
import { admitPlans, scheduleAccess, scheduleBehavior } from './schedules/client.ts'
import { SCHEDULE_TYPE, scheduleActor } from './schedules/schedule-actor.ts'

export const shardFeatures: ShardFeatures = {
  builtInTypes: [SCHEDULE_TYPE, BATCH_TYPE, GROUP_TYPE],
  createQueues: (options, host) => new ShardQueues(options, host),
  inPause: pauseRules,
  childEventWarning,
  firstUnread,
  eraseEvents,
}

const groupBehavior = lazyBehavior(groupActor)

/** What an erasure needs of the features in a journal that no runtime owns. */
export function offlineFeatures(): OfflineFeatures {
  return { eraseEvents, bindings: new Bindings([builtIn(groupBehavior(), groupBehavior)]) }
}

/**
 * Returns the definitions of schedules, batches and consumer groups.
 * @param own gives the client that their activities use; absent in a process that runs none of them
 */
export function builtInDefinitions(own: () => OwnClient = noRuntime): readonly Definition[] {
  const schedule = lazyBehavior(() => scheduleActor(() => scheduleAccess(own().service, own().bindings)))
  const batch = lazyBehavior(() => batchActor(() => batchAccess(own())))
  return [
    builtIn(scheduleBehavior(), schedule),
    builtIn(batchBehavior(), batch),
    builtIn(groupBehavior(), groupBehavior),
  ]
}

/** Checks a request to a schedule or a batch against the definitions of the process that takes it. @throws InvalidEventError */
export async function admitBuiltIn(
  request: Readonly<Record<string, unknown>>,
  service: ActorService,
  bindings: Bindings,
): Promise<void> {
  admitBatch(request, bindings)
  await admitPlans(request, service, bindings)
}

/**
 * Wraps a built-in behavior as a definition. Its source hash is fixed, so that a new release of Perdure does not count
 * as changed code.
 * @param bound gives the behavior whose activities use this runtime, which is made only when an actor needs it
 */
function builtIn(shared: Behavior, bound: () => Behavior): Definition {
  const own: Behavior = {
    ...shared,
    sources: 'built in',
    get logic() {
      return bound().logic
    },
  }
  return { type: own.type, version: own.version, [behavior]: own }
}
