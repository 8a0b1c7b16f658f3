/**
 * `calls` and `sends`: logic by which a workflow or a machine sends an event to another actor. `calls` waits for the
 * reply of a workflow, and `sends` does not wait.
 */

import type { AnyActorLogic, EventFromLogic, EventObject, InputFrom, PromiseActorLogic } from 'xstate'
import { SetupError } from '#actors/errors/errors.ts'
import { TIMEOUT_MS_MAX } from '#actors/limits/limits.ts'
import { behavior } from '#actors/model/definition.ts'
import type { Duration } from '#actors/options/duration.ts'
import { OptionNames } from '#actors/options/option-names.ts'
import type { AnyDefinition } from '../common/definition-types.ts'
import { number } from '../invoke/activity-policy.ts'
import { runtimeLogic } from '../invoke/source-tag.ts'
import type { Call, CallLogic } from '../workflow/types.ts'

export interface CallsOptions {
  /** How long to wait for the reply before it fails with `Timeout`. Default: without a limit. */
  readonly timeoutMs?: Duration
}

const CALLS_OPTIONS = new OptionNames<CallsOptions>('calls', { timeoutMs: true })

/**
 * Creates logic that calls a workflow and waits for its reply. Invoke the logic with `{ key, event }`. The event is
 * sent once to the workflow with that key, and the value that the workflow passes to `reply` becomes the output. The
 * logic fails with the same errors as `handle.call`.
 *
 * Suppose that a workflow has failed while calling another workflow with `calls`, and an operator retries the caller.
 * The call is then repeated with the same id, so it gets the same reply or rejection as the first time. If a caller and
 * the workflow that it called have both failed, retry the called workflow first.
 *
 * Perdure warns of a cycle of up to six actors, and of a workflow that calls its own key. If an actor waits for more
 * than 20 other actors, the check follows only the first 20.
 * @throws SetupError `InvalidDefinition` if the definition is not a workflow.
 * @example
 * const actors = { callCart: calls(cart) }
 */
export function calls<Called extends AnyDefinition>(
  definition: Called,
  options?: CallsOptions,
): CallLogic<Called['machine']>
export function calls<Event extends EventObject, Reply>(
  type: string,
  options?: CallsOptions,
): PromiseActorLogic<Reply, Call<Event>>
export function calls(called: AnyDefinition | string, options: CallsOptions = {}): AnyActorLogic {
  const actorType = typeof called === 'string' ? called : called.type
  if (typeof options !== 'object')
    throw new SetupError(
      'InvalidDefinition',
      `calls('${actorType}'): expected options, found ${typeof options}: pass { key, event } with each call`,
    )
  CALLS_OPTIONS.assertForSetup(options)
  // Only the logic of a workflow has `findCall`.
  if (typeof called !== 'string' && called[behavior].logic.findCall === undefined)
    throw new SetupError(
      'InvalidDefinition',
      `calls: '${actorType}' is no workflow, so it cannot reply: use asks`,
      {
        type: actorType,
      },
    )
  // The default is the longest possible time, and the minimum is 1 ms.
  const timeoutMs = number('timeoutMs', options.timeoutMs, TIMEOUT_MS_MAX, 1)
  return runtimeLogic(`calls('${actorType}')`, { kind: 'ask', actorType, timeoutMs })
}

/**
 * Creates logic that sends an event to another actor, once and in order, without waiting for that actor. Invoke the
 * logic with `{ key, event }`. Add `start` to start or reopen the receiving actor. If the receiver cannot take the
 * event, the event becomes a dead letter.
 * @example
 * const actors = { tellOrder: sends(order) }
 */
export function sends<Receiver extends AnyDefinition>(
  definition: Receiver,
): PromiseActorLogic<void, Call<EventFromLogic<Receiver['machine']>, InputFrom<Receiver['machine']>>>
export function sends<Event extends EventObject>(type: string): PromiseActorLogic<void, Call<Event>>
export function sends(target: AnyDefinition | string): AnyActorLogic {
  const actorType = typeof target === 'string' ? target : target.type
  const source = { kind: 'ask', actorType, timeoutMs: TIMEOUT_MS_MAX, isOneWay: true } as const
  return runtimeLogic(`sends('${actorType}')`, source)
}
