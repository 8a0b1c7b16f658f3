/** Behaviours of schedules and batches that belong to no runtime. Each is made on first use, which takes milliseconds. */
import { type Behaviour, behaviour, type Definition } from '../../actors/definition.js'
import { UnavailableError } from '../../actors/errors.js'
import { batchActor, scheduleActor } from '../../machines/index.js'

export const scheduleBehaviour = lazyBehaviour(() => scheduleActor(noRuntime))
export const batchBehaviour = lazyBehaviour(() => batchActor(noRuntime))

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
