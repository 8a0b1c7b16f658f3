/** Log messages for failures in user code, with actor and entry. Each is logged once, when its entry is durable. */
import type { Command } from '../../../actors/command.js'
import type { JournalEntry } from '../../../actors/commit.js'
import type { TracedErrorValue } from '../../../actors/errors.js'
import { shownEvent } from '../../../actors/shown-event.js'
import type { Application } from '../step/application.js'

export interface FailureReport {
  readonly facts: object
  readonly message: string
}

const NONE: readonly never[] = []

/** Empty unless user code has failed. */
export function failuresIn(command: Command, application: Application): readonly FailureReport[] {
  if (application.kind === 'stillborn') {
    const facts = { actor: command.target, event: shownEvent(command).type, error: application.error }
    return [{ facts, message: 'an actor could not be started: its code failed' }]
  }
  if (application.kind !== 'applied') return NONE
  const { entry, thrown } = application
  // A command held in quarantine is reported when it is stepped.
  if (entry.outcome === 'held') return NONE
  const ofActivity = command.kind === 'result' ? activityFailure(command, entry) : undefined
  if (thrown === undefined) return ofActivity === undefined ? NONE : [ofActivity]
  const ofStep = stepFailure(command, entry, thrown)
  return ofActivity === undefined ? [ofStep] : [ofActivity, ofStep]
}

function activityFailure(
  command: Extract<Command, { kind: 'result' }>,
  { address: actor, seq: entry }: JournalEntry,
): FailureReport | undefined {
  const { outcome } = command
  if (outcome.status !== 'error' || outcome.stack === undefined) return undefined
  const { error, stack, retry } = outcome
  const facts = { actor, entry, ...attemptIn(command), retry, error: { ...error, stack } }
  return { facts, message: 'an activity failed' }
}

function stepFailure(
  command: Command,
  { address: actor, seq: entry }: JournalEntry,
  error: TracedErrorValue,
): FailureReport {
  const facts = { actor, entry, event: shownEvent(command).type, ...attemptIn(command), error }
  return { facts, message: "an actor's code failed: it is as it was before the command" }
}

function attemptIn(command: Command): { readonly invocation?: string; readonly attempt?: number } {
  return command.kind === 'result' ? { invocation: command.token.id, attempt: command.token.attempt } : {}
}
