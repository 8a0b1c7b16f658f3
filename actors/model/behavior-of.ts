/** Checks a value that a program passes as a definition. */

import { SetupError } from '../errors/errors.ts'
import { type Behavior, behavior, type Definition } from './definition.ts'

/**
 * @param place where the program has passed the value, for the error's message
 * @throws SetupError `InvalidDefinition` if the value is no definition, but for example the name of a type
 */
export function behaviorOf(definition: Definition, place = 'as the first argument'): Behavior {
  const found: Behavior | undefined = definition?.[behavior]
  if (found !== undefined) return found
  throw new SetupError(
    'InvalidDefinition',
    `expected a definition from defineWorkflow, defineMachine, defineStore or defineAgent ${place}, found ${typeof definition}`,
  )
}
