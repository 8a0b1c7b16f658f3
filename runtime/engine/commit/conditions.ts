/** Checks the condition of a command (`onlyIf`) against its actor as it is immediately before the step. */

import { NotStartedError, PerdureError } from '../../../actors/errors/errors.js'
import type { Limits } from '../../../actors/limits/limits.js'
import { type Attributes, storedAttributes } from '../../../actors/model/attributes.js'
import type { Command } from '../../../actors/model/command.js'
import { listedActor, matches } from '../../../journal/index.js'
import { runDeterministically } from '../../../machines/index.js'
import { type ActorInstance, copiedSnapshot } from '../step/actor-instance.js'
import type { OlderIds } from '../step/application.js'
import { repetition } from '../step/recent-commands.js'
import { indexOf } from './record-index.js'

export class ConditionNotMetError extends PerdureError {
  constructor(actorId: string) {
    super('NotHandled', `${actorId} no longer matches the query`, { actorId })
  }
}

/**
 * The refusal of a command whose condition does not hold. A repeated command gets its first outcome instead, since that may be
 * why the actor no longer matches.
 */
export function unmetCondition(
  actor: ActorInstance | undefined,
  command: Command,
  limits: Limits,
  olderId?: OlderIds,
): PerdureError | undefined {
  const { onlyIf, target } = command
  if (onlyIf === undefined) return undefined
  if (actor === undefined) return new NotStartedError(target)
  if (repetition(actor, command, olderId) !== undefined) return undefined
  const listed = listedActor(actor.record, indexOf(actor))
  const current = onlyIf.where === undefined ? listed : { ...listed, attributes: attributesOf(actor, limits) }
  return matches(onlyIf, current) ? undefined : new ConditionNotMetError(target)
}

/** As the definition computes them now. The record has those of its last step, which may have run under other code. */
function attributesOf({ record, binding }: ActorInstance, limits: Limits): Attributes | undefined {
  const { logic, behavior } = binding
  const { attributes } = behavior
  if (attributes === undefined) return record.attributes
  try {
    const snapshot = copiedSnapshot(logic, record.state)
    const computed = runDeterministically({ at: record.at, seed: 0 }, () => attributes.of(snapshot))
    return storedAttributes(computed, limits)
  } catch {
    // The index keeps these too.
    return record.attributes
  }
}

/** The command as it is stepped and recorded. */
export function withoutCondition(command: Command): Command {
  if (command.onlyIf === undefined) return command
  const { onlyIf: _, ...rest } = command
  return rest
}
