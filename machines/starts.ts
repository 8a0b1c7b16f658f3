/**
 * Starts another root actor, as promise logic: invoked with `{ key, input }`, it starts the actor and returns its output.
 * The actor has its own key, version and history, in the shard of its key.
 */

import { fromPromise, type InputFrom, type OutputFrom, type PromiseActorLogic } from 'xstate'
import { OptionNames } from '../actors/option-names.js'
import type { AnyDefinition } from './definition-types.js'
import { tagged } from './source-tag.js'

/** The input for starting an actor. */
export type Start<Input> = {
  key: string
  /**
   * What happens to the actor when its result is no longer needed. `wait`, the default, cancels it, and a workflow
   * continues only when it has ended. `request` cancels it without waiting. `abandon` lets it run.
   */
  cancel?: 'wait' | 'request' | 'abandon'
} & (undefined extends Input ? { input?: Input } : { input: Input })

const WITH_THE_KEY = 'give it with each start: { key, input, cancel }'

/** It has none, but `asks`, `each` and `activity` take theirs in that place. */
const START_OPTIONS = new OptionNames<object>(
  'starts',
  {},
  {
    refused: {
      key: WITH_THE_KEY,
      input: WITH_THE_KEY,
      cancel: WITH_THE_KEY,
      parentClosePolicy: WITH_THE_KEY,
      cancellationType: WITH_THE_KEY,
    },
  },
)

/** Promise logic that starts an actor and waits for its end. If the actor already exists, it fails with `AlreadyExists`. */
export function starts<Started extends AnyDefinition>(
  definition: Started,
): PromiseActorLogic<OutputFrom<Started['machine']>, Start<InputFrom<Started['machine']>>>
export function starts<Output, Input>(type: string): PromiseActorLogic<Output, Start<Input>>
export function starts(
  started: AnyDefinition | string,
  options?: unknown,
): PromiseActorLogic<unknown, Start<unknown>> {
  // `map(starts)` passes an index.
  if (typeof options === 'object') START_OPTIONS.assertForSetup(options)
  const actorType = typeof started === 'string' ? started : started.type
  const logic = fromPromise<unknown, Start<unknown>>(() => {
    const unreachable = `starts('${actorType}') needs a Perdure runtime: under plain createActor, provide() another logic in its place`
    return Promise.reject(new Error(unreachable))
  })
  const source = { kind: 'start', actorType } as const
  return tagged(logic, source, source)
}
