/**
 * `fromTransition` logic as ActorLogic: a reducer over one context. It never ends and has no timers or children. Emitted
 * events are published.
 */

import * as codec from '#actors/codec/codec.ts'
import { normalize } from '#actors/codec/codec.ts'
import { Reference } from '#actors/model/address.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import type { ActorLogic, ActorSnapshot, Effect, StepContext } from '#actors/model/logic.ts'
import { runDeterministically } from '../../common/deterministic-window.ts'
import { isReservedType } from '../../common/schemas.ts'
import type { LogicShape } from '../../invoke/logic-kind.ts'

interface ReducerState {
  readonly context: unknown
}

/** The third argument of the reducer, with the parts that are available here. */
function scopeOf(context: StepContext, effects: Effect[]) {
  return {
    self: new Reference(context.self),
    id: context.self,
    emit: (event: ActorEvent) => effects.push({ type: 'publish', event }),
  }
}

export function transitionLogic(logic: LogicShape): ActorLogic<ReducerState> {
  return {
    initial(input, context) {
      const effects: Effect[] = []
      const first = runDeterministically(
        context,
        () => logic.getInitialSnapshot(scopeOf(context, effects), input),
        context.self,
      ) as ReducerState
      // A static initial context would be shared by all actors.
      return { state: { context: normalize(first.context) }, effects, handled: true }
    },

    step(state, stimulus, context) {
      if (stimulus.type !== 'event' || isReservedType(stimulus.event.type))
        return { state, effects: [], handled: false }
      const effects: Effect[] = []
      const next = runDeterministically(
        context,
        () => logic.transition(state, stimulus.event, scopeOf(context, effects)),
        context.self,
      ) as ReducerState
      return { state: { context: next.context }, effects, handled: true }
    },

    initialContext: (input, self) => (logic.getInitialSnapshot({ self }, input) as ReducerState).context,
    status: () => 'active',
    encode: state => codec.encode(state.context),
    decode: bytes => ({ context: codec.decode(bytes) }),
    snapshot: statelessSnapshot,
    source: () => undefined,
    canonical: state => state.context,
  }
}

const NO_TAGS: ReadonlySet<string> = new Set()

/** The snapshot of a state that consists only of a context. */
export function statelessSnapshot(state: { readonly context: unknown }): ActorSnapshot {
  return {
    value: {},
    context: state.context,
    status: 'active',
    output: undefined,
    error: undefined,
    tags: NO_TAGS,
  }
}
