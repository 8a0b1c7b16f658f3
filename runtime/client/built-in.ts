/** Definitions that every runtime and client has besides the user's: schedules, batches and consumer groups. */
import { type Behaviour, behaviour } from '../../actors/definition.js'
import { UnavailableError } from '../../actors/errors.js'
import { type AnyDefinition, batchActor, groupActor, scheduleActor } from '../../machines/index.js'
import { batchReach, type OwnClient } from './batches.js'
import { scheduleReach } from './schedules.js'

/** @param own absent where none of them runs */
export function builtInDefinitions(own: () => OwnClient = nowhere): readonly AnyDefinition[] {
  const schedule = scheduleActor(() => scheduleReach(own().service, own().bindings))
  const batch = batchActor(() => batchReach(own()))
  return [carried(schedule), carried(batch), carried(groupActor())]
}

function nowhere(): never {
  throw new UnavailableError('built-in actors run where their runtime does')
}

/** Fixes the source hash, so that a new release of Perdure causes no warning about changed code. */
function carried(definition: AnyDefinition): AnyDefinition {
  const own: Behaviour = { ...definition[behaviour], sources: 'built in' }
  return { ...definition, [behaviour]: own }
}
