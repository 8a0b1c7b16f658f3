/**
 * Handles commands that a quarantined actor refuses. A sender that waits gets the refusal; other commands are held in
 * the actor's record. If the record is full, they are refused and become dead letters.
 */
import type { Address } from '../../../actors/address.js'
import type { Command } from '../../../actors/command.js'
import { QuarantinedError } from '../../../actors/errors.js'
import type { ActorInstance } from '../step/actor-instance.js'
import type { Application, StepDeps } from '../step/application.js'
import { holdCommand } from '../step/apply-command.js'
import { isToHold } from '../step/quarantine.js'

type Refused = Extract<Application, { kind: 'refused' }>

interface StepAccess {
  before(of: Address): ActorInstance | undefined
  deps(): StepDeps
}

/**
 * Replaces a quarantine refusal with an entry that holds the command. Returns other results unchanged.
 * @param expectsReply whether the sender waits for the result.
 */
export function holdIfQuarantined(
  application: Application,
  command: Command,
  expectsReply: boolean,
  access: StepAccess,
): Application {
  if (application.kind !== 'refused' || !(application.error instanceof QuarantinedError)) return application
  const before = access.before(command.target)
  const deps = access.deps()
  if (before === undefined || !isToHold(before, command, expectsReply, deps.limits)) return application
  try {
    return holdCommand(before, command, deps)
  } catch {
    // The record would be too large.
    return application
  }
}

/**
 * Whether a refused command needs no dead letter: it has one already, or it is an ask to a quarantined actor, whose
 * sender gets the error and continues.
 */
export function isKept(command: Command, { isKept, error }: Refused): boolean {
  if (isKept === true) return true
  return error instanceof QuarantinedError && command.kind === 'message' && command.ask !== undefined
}
