/** The built-in actor of a consumer group: a store on the transitions of group-state.ts. */
import { encodedLength } from '../../actors/codec.js'
import { behaviour } from '../../actors/definition.js'
import { type LoggedEvent, START_OFFSET } from '../../actors/event-log.js'
import { mayUse } from '../../actors/formats.js'
import type { ActorLogic } from '../../actors/logic.js'
import { defineActor } from '../define-actor.js'
import type { AnyDefinition } from '../definition-types.js'
import {
  applySync,
  type EventReference,
  type GroupSource,
  type GroupState,
  type Sync,
} from './group-state.js'

export const GROUP_TYPE = 'perdure:group'

/** Retried dead letters may fill the state up to this size, which leaves room for all other pending events. */
const RETRIED_BYTES_MAX = 640 * 1024

interface Create {
  readonly source: GroupSource
  readonly offset: string
}

/**
 * An event that a consumer gives up. While it is pending the step fails, which makes the command a dead letter of the runtime; the consumer then
 * acknowledges the event. Retrying the letter steps the command again, and now it adds the event.
 */
interface Redeliver extends EventReference {
  readonly generation: number
  readonly reason: string
  readonly copy?: LoggedEvent
}

export type GroupEvent =
  | ({ readonly type: 'CREATE' } & Create)
  | ({ readonly type: 'SYNC'; readonly at: number } & Sync)
  | ({ readonly type: 'REDELIVER' } & Redeliver)
  | { readonly type: 'REMOVE' }

const EMPTY = { offset: START_OFFSET, pending: [], leases: [], lastLease: 0, handled: 0, deadLettered: 0 }

export function groupActor(): AnyDefinition {
  const definition = defineActor({
    type: GROUP_TYPE,
    version: '1',
    create: () => undefined,
    keep: { entries: 1_000 },
    store: {
      context: { ...EMPTY, generation: 0 } as GroupState,
      on: {
        CREATE: (state, { source, offset }: Create) =>
          state.source === undefined ? { ...EMPTY, source, offset, generation: state.generation + 1 } : state,
        SYNC: (state, sync: Sync & { at: number }) => applySync(state, sync, sync.at),
        REDELIVER: (state, event: Redeliver) => redeliver(state, event),
        REMOVE: ({ generation }) => ({ ...EMPTY, generation }),
      },
    },
  })
  const { logic } = definition[behaviour]
  const initial: ActorLogic['initial'] = (input, context) => {
    if (!mayUse(context, 4)) throw new Error('consumer groups need all members of the cluster to be upgraded')
    return logic.initial(input, context)
  }
  // The entry's time replaces the consumer's. In event time the entry has none, and all consumers are on one machine.
  const step: ActorLogic['step'] = (state, stimulus, context) =>
    logic.step(
      state,
      stimulus.type === 'event' && context.at > 0
        ? { ...stimulus, event: { ...stimulus.event, at: context.at } }
        : stimulus,
      context,
    )
  return { ...definition, [behaviour]: { ...definition[behaviour], logic: { ...logic, initial, step } } }
}

function redeliver(state: GroupState, { generation, offset, actor, reason, copy }: Redeliver): GroupState {
  if (state.source === undefined || generation !== state.generation)
    throw new Error('the consumer group of this event was removed')
  if (state.pending.some(event => event.offset === offset))
    throw Object.assign(new Error(reason), { name: 'EventNotHandled' })
  const pending = [...state.pending, { offset, actor, retried: { ...(copy && { copy }) } }]
  if (encodedLength(pending) > RETRIED_BYTES_MAX)
    throw new Error('too many retried events wait in this group: retry this one after they were handled')
  return { ...state, pending }
}
