/** Log messages for failures in user code, with actor and entry. Each is logged once, when its entry is durable. */

import { commandAsEvent } from '../../../actors/contract/command-as-event.js'
import type { Command } from '../../../actors/model/command.js'
import { defined } from '../../../actors/util/defined.js'
import type { Application, Applied } from '../step/application.js'

export interface FailureReport {
  readonly fields: object
  readonly message: string
}

const NONE: readonly never[] = []

/** Empty unless user code has failed. */
export function failuresIn(command: Command, application: Application): readonly FailureReport[] {
  if (application.kind === 'startFailed') {
    const fields = { actor: command.target, event: commandAsEvent(command).type, error: application.error }
    return [{ fields, message: 'an actor could not be started: its code failed' }]
  }
  if (application.kind !== 'applied') return NONE
  const { entry, thrown, endedIn } = application
  // A command held in quarantine is reported when it is stepped.
  if (entry.outcome === 'held') return NONE
  const ofActivity = command.kind === 'result' ? activityFailure(command, application) : undefined
  const error = thrown ?? endedIn
  if (error === undefined) return ofActivity === undefined ? NONE : [ofActivity]
  const { address: actor, seq } = entry
  const ofStep = {
    fields: { actor, entry: seq, event: commandAsEvent(command).type, ...attemptIn(command), error },
    message:
      thrown === undefined
        ? 'an actor ended with an error'
        : "an actor's code failed: its state is unchanged",
  }
  return ofActivity === undefined ? [ofStep] : [ofActivity, ofStep]
}

/** A step that failed has no `failedAttempt`: then only the stack shows that the error is an activity's. */
function activityFailure(
  command: Extract<Command, { kind: 'result' }>,
  { entry: { address: actor, seq: entry }, failedAttempt }: Applied,
): FailureReport | undefined {
  const { outcome, redriven } = command
  if (outcome.status !== 'error' || redriven !== undefined) return undefined
  const { error, stack } = outcome
  if (failedAttempt === undefined && stack === undefined) return undefined
  const fields = {
    actor,
    entry,
    ...attemptIn(command),
    retry: false,
    ...failedAttempt,
    error: { ...error, ...defined({ stack }) },
  }
  return { fields, message: 'an activity failed' }
}

function attemptIn(command: Command): { readonly invocation?: string; readonly attempt?: number } {
  return command.kind === 'result' ? { invocation: command.token.id, attempt: command.token.attempt } : {}
}
