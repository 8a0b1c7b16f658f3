/**
 * Converts a stimulus to the event that XState itself would send.
 */

import type { ActorEvent } from '../../../actors/model/command.js'
import type { Stimulus } from '../../../actors/model/logic.js'
import { BoundedMap } from '../../../actors/util/bounded-map.js'
import { CACHED_CHILD_IDS_MAX } from './references.js'

/** Cached event types by id, so that equal strings are the same object and are compared faster. */
const done = new BoundedMap<string, string>(CACHED_CHILD_IDS_MAX)

export function stimulusEvent(stimulus: Stimulus): ActorEvent {
  switch (stimulus.type) {
    case 'done': {
      const { id, output } = stimulus
      return { type: done.get(id) ?? done.keep(id, `xstate.done.actor.${id}`), output, actorId: id }
    }
    case 'error':
      return { type: `xstate.error.actor.${stimulus.id}`, error: stimulus.error, actorId: stimulus.id }
    case 'fatal':
      // The error belongs to no actor that the machine knows, so that only a wildcard handles it.
      return { type: 'xstate.error.actor.', error: stimulus.error, actorId: '' }
    case 'snapshot':
      return { type: `xstate.snapshot.${stimulus.id}`, snapshot: stimulus.snapshot }
    default:
      return stimulus.event
  }
}
