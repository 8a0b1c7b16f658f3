/** Definitions that every runtime and client has besides the user's: schedules, batches and consumer groups. */
import { type Behaviour, behaviour, type Definition } from '../../actors/definition.js'
import { batchActor, groupActor, scheduleActor } from '../../machines/index.js'
import { batchReach, type OwnClient } from './batches.js'
import { batchBehaviour, lazyBehaviour, noRuntime, scheduleBehaviour } from './built-in-behaviours.js'
import { scheduleReach } from './schedules.js'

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
