/** Behaviors of schedules and batches that belong to no runtime. Each is made on first use, which takes milliseconds. */

import { UnavailableError } from '#actors/errors/errors.ts'
import { type Behavior, behavior, type Definition } from '#actors/model/definition.ts'

export function lazyBehavior(define: () => Definition): () => Behavior {
  let made: Behavior | undefined
  return () => {
    made ??= define()[behavior]
    return made
  }
}

export function noRuntime(): never {
  throw new UnavailableError('built-in actors can only run in a runtime')
}
