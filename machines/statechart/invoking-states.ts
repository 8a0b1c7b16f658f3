/** Finds the state that an invocation or a timer belongs to. */
import type { ActorLogic } from '#actors/model/logic.ts'
import type { AnyStateMachine } from './interpreter/types.ts'
import { machineOf } from './machine-of.ts'

/** The paths of the states in `value`, by the ids of their invocations and delayed transitions. */
export function invokingStates(logic: ActorLogic, value: unknown): ReadonlyMap<string, string> {
  const paths = new Map<string, string>()
  const visit = (parent: AnyStateMachine['root'] | undefined, active: unknown): void => {
    for (const [key, inner] of Object.entries(
      typeof active === 'string' ? { [active]: {} } : Object(active),
    )) {
      const state = parent?.states[key]
      if (state === undefined) continue
      for (const { id } of state.invoke) paths.set(id, state.path.join('.'))
      // The timer of a delayed transition has the type of its event as its id.
      for (const type of state.transitions.keys())
        if (type.startsWith('xstate.after.')) paths.set(type, state.path.join('.'))
      visit(state, inner)
    }
  }
  visit(machineOf(logic)?.root, value)
  return paths
}
