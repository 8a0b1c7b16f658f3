/**
 * Connects the features that every runtime has (schedules, batches, consumer groups and queues) to the engine and to
 * the HTTP handler.
 */

import { type Behavior, behavior, type Definition } from '#actors/model/definition.js'
import { Bindings, type ShardFeatures } from '#runtime/core/engine/index.js'
import { lazyBehavior, noRuntime } from '#runtime/core/handle/lazy-behavior.js'
import type { ActorService } from '#runtime/core/handle/service.js'
import type { OfflineFeatures } from '#runtime/core/shard/offline-operations.js'
import { BATCH_TYPE, batchActor } from './batches/batch-workflow.js'
import { admitBatch, batchAccess, batchBehavior, formatRules, type OwnClient } from './batches/client.js'
import { childEventWarning } from './consumer-groups/child-events.js'
import { eraseEvents } from './consumer-groups/erased-events.js'
import { GROUP_TYPE, groupActor } from './consumer-groups/group-actor.js'
import { firstUnread } from './consumer-groups/unread-events.js'
import { pauseRules } from './pause-rules.js'
import { ShardQueues } from './queues/shard-queues.js'
import { admitPlans, scheduleAccess, scheduleBehavior } from './schedules/client.js'
import { SCHEDULE_TYPE, scheduleActor } from './schedules/schedule-actor.js'

export const shardFeatures: ShardFeatures = {
  builtInTypes: [SCHEDULE_TYPE, BATCH_TYPE, GROUP_TYPE],
  createQueues: (options, host) => new ShardQueues(options, host),
  inPause: pauseRules,
  childEventWarning,
  formatRules,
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
