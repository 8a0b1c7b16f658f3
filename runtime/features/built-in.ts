/** The features that every runtime has: the definitions of schedules, batches and consumer groups, and what the engine calls of them and of queues. */

import { type Behaviour, behaviour, type Definition } from '../../actors/model/definition.js'
import { lazyBehaviour, noRuntime } from '../client/handle/lazy-behaviour.js'
import type { ShardFeatures } from '../engine/shared/shard-host-options.js'
import { batchActor } from './batches/batch-workflow.js'
import { batchBehaviour, batchReach, type OwnClient } from './batches/client.js'
import { groupActor } from './consumer-groups/group-actor.js'
import { firstUnread } from './consumer-groups/unread-events.js'
import { ShardQueues } from './queues/shard-queues.js'
import { scheduleBehaviour, scheduleReach } from './schedules/client.js'
import { scheduleActor } from './schedules/schedule-actor.js'

export const shardFeatures: ShardFeatures = {
  createQueues: (options, host) => new ShardQueues(options, host),
  firstUnread,
}

const groupBehaviour = lazyBehaviour(groupActor)

/** @param own absent where none of them runs */
export function builtInDefinitions(own: () => OwnClient = noRuntime): readonly Definition[] {
  const schedule = lazyBehaviour(() => scheduleActor(() => scheduleReach(own().service, own().bindings)))
  const batch = lazyBehaviour(() => batchActor(() => batchReach(own())))
  return [
    builtIn(scheduleBehaviour(), schedule),
    builtIn(batchBehaviour(), batch),
    builtIn(groupBehaviour(), groupBehaviour),
  ]
}

/**
 * Fixes the source hash, so that a new release of Perdure causes no warning about changed code.
 * @param bound the behaviour whose activities use this runtime. It is made when an actor needs it.
 */
function builtIn(shared: Behaviour, bound: () => Behaviour): Definition {
  const own: Behaviour = {
    ...shared,
    sources: 'built in',
    get logic() {
      return bound().logic
    },
  }
  return { type: own.type, version: own.version, [behaviour]: own }
}
