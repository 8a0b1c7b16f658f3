/** Behaviours of schedules and batches that belong to no runtime. Each is made on first use, which takes milliseconds. */

import { UnavailableError } from '../../../actors/errors/errors.js'
import { type Behaviour, behaviour, type Definition } from '../../../actors/model/definition.js'

export function lazyBehaviour(define: () => Definition): () => Behaviour {
  let made: Behaviour | undefined
  return () => {
    made ??= define()[behaviour]
    return made
  }
}

export function noRuntime(): never {
  throw new UnavailableError('built-in actors run where their runtime does')
}
